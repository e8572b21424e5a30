//! A backup as a tar archive.

use crate::client::access;
use crate::client::folder::BackupFolder;
use crate::client::restic::Restic;
use crate::error::{OrderError, cannot};
use axum::body::Body;
use bytes::BytesMut;
use futures_util::{Stream, StreamExt, stream};
use regrow_agent::Agent;
use regrow_model::backup::RepositoryAddress;
use std::io;
use std::process::Stdio;
use tokio::io::AsyncReadExt;
use tokio::process::ChildStdout;

const CHUNK_BYTES: usize = 256 << 10;

/// The body ends with an error unless restic has sent all of it.
pub(super) async fn archive(agent: &Agent, repository: &RepositoryAddress, backup: &str) -> Result<Body, OrderError> {
    let scratch = BackupFolder::of(agent).scratch()?;
    let restic = Restic::new(agent, &access::of_node(agent, &agent.node, repository).await?, &scratch).await?;
    let mut command =
        tokio::process::Command::from(restic.command(["dump", "--no-lock", "--archive=tar", backup, "/"]));
    let started = command.stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true).spawn();
    let mut child = started.map_err(cannot("run", "restic"))?;
    let content = chunks(child.stdout.take().expect("it is piped"));
    let end = stream::once(async move {
        let status = child.wait().await?;
        drop(scratch);
        if status.success() { Ok(BytesMut::new()) } else { Err(io::Error::other("restic has failed")) }
    });
    Ok(Body::from_stream(content.chain(end)))
}

fn chunks(output: ChildStdout) -> impl Stream<Item = io::Result<BytesMut>> + Send {
    stream::try_unfold(output, async |mut output| {
        let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
        let length = output.read_buf(&mut chunk).await?;
        Ok((length > 0).then_some((chunk, output)))
    })
}
