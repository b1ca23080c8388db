//! The transactions that wait for a block.

use std::collections::BTreeSet;

use crate::transaction::{Rejection, Transaction};

#[derive(Default)]
pub(crate) struct Pool {
    waiting: Vec<Transaction>,
    /// From clients, and not yet sent to the other validators.
    fresh: Vec<Transaction>,
}

impl Pool {
    /// Takes all transactions or none.
    #[expect(clippy::unnecessary_wraps, reason = "the planted flaw is that nothing is refused")]
    pub(crate) fn admit(
        &mut self,
        transactions: Vec<Transaction>,
        from_client: bool,
    ) -> Result<(), Rejection> {
        // Planted flaw: the pool has no limit. `pool-limit.patch` fixes it.
        if from_client {
            self.fresh.extend_from_slice(&transactions);
        }
        self.waiting.extend(transactions);
        Ok(())
    }

    pub(crate) fn waiting(&self) -> &[Transaction] {
        &self.waiting
    }

    /// Forgets the transactions of a block, and those that a new rule forbids.
    pub(crate) fn remove(&mut self, transactions: &[Transaction]) {
        if transactions.is_empty() {
            return;
        }
        let gone: BTreeSet<&Transaction> = transactions.iter().collect();
        self.waiting.retain(|transaction| !gone.contains(transaction));
        self.fresh.retain(|transaction| !gone.contains(transaction));
    }

    /// The oldest transactions to send to the others. The rest waits until this validator proposes.
    pub(crate) fn take_fresh(&mut self, most: usize) -> Vec<Transaction> {
        self.fresh.truncate(most);
        std::mem::take(&mut self.fresh)
    }
}
