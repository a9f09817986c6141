//! The `dbos` commands, run as a user runs them. One binary, so that tests that wait overlap.

mod backup;
mod boot;
mod cli;
mod cluster;
mod cookbook;
mod dashboard;
mod demo;
mod environment;
mod files;
mod home;
mod jobs;
mod lifecycle;
mod lost_disk;
mod members;
mod messages;
mod output;
mod package;
mod provenance;
mod repartition;
mod secure;
mod services;
mod sharing;
mod sql_scripts;
mod top;
mod tutorial;
mod workflows;
