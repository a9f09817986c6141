//! SQL's values and their types, with PostgreSQL's rules for them.
//!
//! A [`Value`] has a [`DataType`]. This crate reads and writes values as [`text`], in the protocol's
//! [`binary`] format and as stored keys and rows ([`codec`]). It also compares and casts them.
//!
//! [`admin`] has the records that administrative statements take and return.
//!
//! It also holds what a connection and the engine share: the [`settings`], the [`scope`] that follows
//! from them, and the format of a [`reply`].
//!
//! [`errors`] builds the errors that several crates raise.
//!
//! It knows no catalogue, plan or statement. A cast that needs a name, such as the label of an enum,
//! asks its caller through [`cast::Names`].

pub mod admin;
pub mod array;
pub mod binary;
pub mod cast;
pub mod codec;
pub mod compare;
pub mod errors;
pub mod interval;
pub mod json;
pub mod letters;
pub mod like;
pub mod numeric;
pub mod packed;
pub mod quote;
pub mod record;
pub mod reply;
pub mod scope;
pub mod settings;
pub mod size;
pub mod stream;
pub mod text;
pub mod text_search;
pub mod time;
pub mod types;
pub mod value;

pub use types::{Category, DataType};
pub use value::Value;
