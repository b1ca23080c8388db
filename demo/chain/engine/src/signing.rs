//! Signs and verifies votes and proposals with Ed25519.

use async_trait::async_trait;
use borsh::BorshSerialize;
use ed25519_dalek::{Signer as _, SigningKey, VerifyingKey};
use malachite_app::types::core::{SignedMessage, ValidatorProof, VoteExtensionScope};
use malachite_signing::{Error, Signer, VerificationResult, Verifier};

use crate::types::{Chain, Proposal, Signature, Vote};

/// The variant is part of the signed bytes, so one kind of message can't pass for another.
#[derive(BorshSerialize)]
enum Message<'a> {
    Vote(&'a Vote),
    Proposal(&'a Proposal),
    Proof(&'a [u8]),
}

#[derive(Clone)]
pub(crate) struct Keys {
    pub(crate) chain: [u8; 32],
    pub(crate) own: SigningKey,
}

impl Keys {
    fn bytes(&self, message: &Message) -> Vec<u8> {
        borsh::to_vec(&("consensus", self.chain, message)).expect("a vector takes all bytes")
    }

    fn sign(&self, message: &Message) -> Signature {
        self.own.sign(&self.bytes(message)).to_bytes()
    }

    fn verify(&self, message: &Message, signature: &Signature, key: &VerifyingKey) -> VerificationResult {
        VerificationResult::from_bool(key.verify_strict(&self.bytes(message), &signature.into()).is_ok())
    }
}

#[async_trait]
impl Signer<Chain> for Keys {
    async fn sign_vote(&self, vote: Vote) -> Result<SignedMessage<Chain, Vote>, Error> {
        let signature = self.sign(&Message::Vote(&vote));
        Ok(SignedMessage::new(vote, signature))
    }

    async fn sign_proposal(&self, proposal: Proposal) -> Result<SignedMessage<Chain, Proposal>, Error> {
        let signature = self.sign(&Message::Proposal(&proposal));
        Ok(SignedMessage::new(proposal, signature))
    }

    async fn sign_vote_extension(
        &self,
        _: VoteExtensionScope<Chain>,
        (): (),
    ) -> Result<SignedMessage<Chain, ()>, Error> {
        Err(Error::from_source("the chain has no vote extensions"))
    }

    async fn sign_validator_proof(
        &self,
        key: Vec<u8>,
        peer: Vec<u8>,
    ) -> Result<ValidatorProof<Chain>, Error> {
        let signature = self.sign(&Message::Proof(&ValidatorProof::<Chain>::signing_bytes(&key, &peer)));
        Ok(ValidatorProof::new(key, peer, signature))
    }
}

#[async_trait]
impl Verifier<Chain> for Keys {
    async fn verify_signed_vote(
        &self,
        vote: &Vote,
        signature: &Signature,
        key: &VerifyingKey,
    ) -> Result<VerificationResult, Error> {
        Ok(self.verify(&Message::Vote(vote), signature, key))
    }

    async fn verify_signed_proposal(
        &self,
        proposal: &Proposal,
        signature: &Signature,
        key: &VerifyingKey,
    ) -> Result<VerificationResult, Error> {
        Ok(self.verify(&Message::Proposal(proposal), signature, key))
    }

    async fn verify_signed_vote_extension(
        &self,
        _: &VoteExtensionScope<Chain>,
        (): &(),
        _: &Signature,
        _: &VerifyingKey,
    ) -> Result<VerificationResult, Error> {
        Ok(VerificationResult::Invalid)
    }

    async fn verify_validator_proof(
        &self,
        proof: &ValidatorProof<Chain>,
    ) -> Result<VerificationResult, Error> {
        let key = proof.decoded_public_key().map_err(Error::from_source)?;
        Ok(self.verify(&Message::Proof(&proof.preimage()), &proof.signature, &key))
    }
}
