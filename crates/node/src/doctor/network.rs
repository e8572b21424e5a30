//! TCP ports and names.

use super::in_time;
use regrow_control::doctor::Reading;
use regrow_control::doctor::links::Tcp;
use std::io;
use std::net::IpAddr;
use tokio::net::{TcpStream, lookup_host};

/// Waits for a connection and closes it.
pub async fn connect(connecting: impl Future<Output = io::Result<TcpStream>>) -> Tcp {
    let attempt = async {
        match connecting.await {
            Ok(_) => Ok(Tcp::Connected),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(Tcp::Refused),
            Err(error) => Err(error),
        }
    };
    in_time(attempt).await.unwrap_or_else(|why| Tcp::Failed(why.to_string()))
}

/// Asks the system's resolver.
pub async fn resolve(name: &str) -> Reading<Vec<IpAddr>> {
    Ok(in_time(lookup_host((name, 0))).await?.map(|address| address.ip()).collect())
}
