//! The exceptions from rustls's own rules for a server's certificate.

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use std::sync::Arc;

#[derive(Debug)]
pub(super) enum Verifier {
    /// Accepts every certificate. Signatures are not verified either: by an unknown key they prove nothing, and the X.509 v1
    /// certificates that many databases have could not be parsed for it.
    Any,
    /// Also accepts a server that presents one of the trusted certificates itself. `openssl req -x509` marks a self-signed
    /// certificate as an authority's, which rustls refuses from a server after it has checked the dates.
    SelfSigned(Arc<WebPkiServerVerifier>, Vec<CertificateDer<'static>>),
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Verifier::SelfSigned(strict, trusted) = self else { return Ok(ServerCertVerified::assertion()) };
        match strict.verify_server_cert(certificate, chain, name, ocsp, now) {
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if why.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) && trusted.contains(certificate) =>
            {
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Verifier::SelfSigned(strict, _) = self else { return Ok(HandshakeSignatureValid::assertion()) };
        strict.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Verifier::SelfSigned(strict, _) = self else { return Ok(HandshakeSignatureValid::assertion()) };
        strict.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        regrow_sys::tls::provider().signature_verification_algorithms.supported_schemes()
    }
}
