//! Measures services: metrics endpoints, Prometheus, processes, probes and logs.
#![forbid(unsafe_code)]
