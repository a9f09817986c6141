//! Numbers that the paper publishes, from other hardware without replication or durability.

/// FIFO throughput with a sub-millisecond tail, per second.
pub const FIFO_PER_S: f64 = 750_000.0;
/// Median at a million tasks offered, µs.
pub const FIFO_P50_US: f64 = 200.0;
/// Share of gRPC's ping-pong throughput: 24 to 49 % lower.
pub const PING_PONG_OF_GRPC: (f64, f64) = (0.51, 0.76);
/// Median latency against gRPC's.
pub const PING_PONG_P50_OF_GRPC: (f64, f64) = (1.3, 2.5);
/// Ping20-pong20 against gRPC, up to.
pub const BATCH_OF_GRPC: f64 = 2.7;
/// Fan-out to 40 against gRPC.
pub const FAN_OUT_OF_GRPC: f64 = 2.3;
/// The fan-out's median latency against gRPC's: 64 % lower.
pub const FAN_OUT_P50_OF_GRPC: f64 = 0.36;
/// µs of the aggregate, SQL and C++.
pub const AGGREGATE_US: (f64, f64) = (650.0, 9_900.0);
