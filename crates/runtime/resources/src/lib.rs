//! Reads and writes the Kubernetes objects that cores work on, with one module for each use. All calls go through
//! [`ops::kube::call`], and fail if the API server refuses them or gives no usable answer.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod deadlines;
mod discovery;
pub mod health;
pub mod logs;
pub mod objects;
pub mod observation_limit;
pub mod observations;
pub mod series;
pub mod status;
pub mod target;
