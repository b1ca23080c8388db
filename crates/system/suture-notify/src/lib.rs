//! Sends notifications as signed webhooks and as mail.
#![forbid(unsafe_code)]
