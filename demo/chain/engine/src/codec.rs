//! Encodes the engine's messages with Borsh, for peers and for the WAL.

use std::io::{Error, Result};

use bytes::Bytes;
use malachite_app::consensus::LivenessMsg;
use malachite_app::types::codec::{Codec, HasEncodedLen};
use malachite_app::types::core::{
    CommitCertificate, ExtendedCommitCertificate, PolkaCertificate, ValidatorProof, VoteExtensions,
};
use malachite_app::types::streaming::StreamMessage;
use malachite_app::types::{ProposedValue, SignedConsensusMsg};
use malachite_sync::{RawDecidedValue, Request, Response, Status, ValueResponse};

use crate::types::{BlockId, Chain, Height, Part};

#[derive(Clone, Copy)]
pub(crate) struct Borsh;

macro_rules! as_it_is {
    ($($message:ty),*) => {$(
        impl Codec<$message> for Borsh {
            type Error = Error;

            fn decode(&self, bytes: Bytes) -> Result<$message> {
                borsh::from_slice(&bytes)
            }

            fn encode(&self, message: &$message) -> Result<Bytes> {
                borsh::to_vec(message).map(Bytes::from)
            }
        }
    )*};
}

as_it_is!(
    Part,
    StreamMessage<Part>,
    SignedConsensusMsg<Chain>,
    LivenessMsg<Chain>,
    ProposedValue<Chain>,
    PolkaCertificate<Chain>,
    Status<Chain>,
    Request<Chain>
);

impl Codec<ValidatorProof<Chain>> for Borsh {
    type Error = Error;

    fn decode(&self, bytes: Bytes) -> Result<ValidatorProof<Chain>> {
        let (key, peer, signature) = borsh::from_slice(&bytes)?;
        Ok(ValidatorProof::new(key, peer, signature))
    }

    fn encode(&self, proof: &ValidatorProof<Chain>) -> Result<Bytes> {
        borsh::to_vec(&(&proof.public_key, &proof.peer_id, proof.signature)).map(Bytes::from)
    }
}

/// Pairs a block with its certificate, and refuses the certificate of another block.
///
/// The engine compares the two only after the application has judged the block. By then a false
/// block would have looked like a fork.
pub(crate) fn certified(
    block: Vec<u8>,
    certificate: CommitCertificate<Chain>,
) -> Result<RawDecidedValue<Chain>> {
    if BlockId::of(&block) != certificate.value_id {
        return Err(Error::other(format!(
            "block {} has the certificate of another block",
            certificate.height
        )));
    }
    let extensions = VoteExtensions::new(Vec::new());
    let certificate =
        ExtendedCommitCertificate::from_commit_certificate_and_extensions(certificate, extensions);
    Ok(RawDecidedValue::new(block.into(), certificate))
}

impl Codec<Response<Chain>> for Borsh {
    type Error = Error;

    fn decode(&self, bytes: Bytes) -> Result<Response<Chain>> {
        let (start, values): (Height, Vec<_>) = borsh::from_slice(&bytes)?;
        let values = values.into_iter().map(|(block, certificate)| certified(block, certificate));
        Ok(Response::ValueResponse(ValueResponse::new(start, values.collect::<Result<_>>()?)))
    }

    fn encode(&self, Response::ValueResponse(response): &Response<Chain>) -> Result<Bytes> {
        let values = response.values.iter();
        let values: Vec<_> =
            values.map(|value| (&value.value_bytes[..], value.certificate.trim_vote_extensions())).collect();
        borsh::to_vec(&(response.start_height, values)).map(Bytes::from)
    }
}

impl HasEncodedLen<Response<Chain>> for Borsh {
    fn encoded_len(&self, response: &Response<Chain>) -> Result<usize> {
        self.encode(response).map(|bytes| bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use malachite_app::types::core::Round;

    use super::*;

    #[test]
    fn a_synced_block_must_be_the_certified_one() {
        let certificate =
            CommitCertificate::<Chain>::new(Height(1), Round::ZERO, BlockId::of(b"block"), Vec::new());
        let decode = |block: &[u8]| -> Result<Response<Chain>> {
            Borsh.decode(borsh::to_vec(&(Height(1), vec![(block, &certificate)]))?.into())
        };
        let response = decode(b"block").unwrap();
        assert_eq!(response, Borsh.decode(Borsh.encode(&response).unwrap()).unwrap());
        assert!(decode(b"other").is_err());
    }
}
