//! Tests the agent's decisions against simulated processes and a simulated clock.

mod activation;
mod alone;
mod data;
mod deltas;
mod fleet;
mod groups;
mod incidents;
mod node;
mod program;
mod protection;
mod settings;
