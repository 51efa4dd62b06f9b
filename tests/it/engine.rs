//! Tests a core's engine, which processes events, between a journal and the embedded API. Time is simulated, so
//! that hours pass in milliseconds, and the same seed gives the same run.

mod changes;
mod duplicate_deliveries;
mod evidence;
mod fairness;
mod faults;
mod fencing;
mod fetch_hooks;
mod findings;
mod gateways;
mod incidents;
mod large_events;
mod link;
mod logs;
mod mappings;
mod missing_gateways;
mod month;
mod observation_limit;
mod ownership;
mod panics;
mod pods;
mod rare_counts;
mod rejected_writes;
mod replica;
mod retention;
mod rig;
mod scanned;
mod scenarios;
mod silence;
mod sources;
mod specs;
mod states;
mod tenant;
mod transitions;
mod write_limit;
