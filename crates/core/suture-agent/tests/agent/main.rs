//! Tests the agent's decisions against simulated processes and a simulated clock.

mod alone;
mod data;
mod fleet;
mod node;
mod settings;
