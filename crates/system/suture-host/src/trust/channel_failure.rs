//! Maps channel errors to failures: bad input, an unexpected failure, or a trust refusal.

use suture_channel::ChannelError;

use crate::Failure;

/// Converts a channel error. `what` describes the action that failed.
pub fn failure(what: impl Into<String>, error: &ChannelError) -> Failure {
    match error {
        ChannelError::Refused(refusal) => {
            Failure::refused(what).with_code(refusal.code()).why(refusal).help(refusal.help())
        }
        ChannelError::Input { what, why, help } => {
            let failure = Failure::usage(format!("{what} can't be used")).why(why);
            if help.is_empty() { failure } else { failure.help(help) }
        }
        ChannelError::Failed { .. } => Failure::unexpected(what).why(error),
        ChannelError::HalfPublished { .. } => Failure::unexpected("only the new root was published")
            .with_code("half-published")
            .why(error)
            .help("publish again with the same keys: until then nodes that follow the new root refuse the channel"),
        ChannelError::Unreachable { .. } => Failure::unexpected(what)
            .why(error)
            .help("check the address, and that the server answers"),
    }
}
