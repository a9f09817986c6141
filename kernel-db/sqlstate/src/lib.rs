//! The SQLSTATEs that the kernel and the services raise or handle, as constants.
//!
//! A constant has the name of its condition in PostgreSQL ("Appendix A. PostgreSQL Error Codes"),
//! which is also its name in a PL/pgSQL handler. The codes with which nodes tell each other to
//! repeat a run belong to `Restart` in `kernel-base`.
//!
//! Tests write codes as literals, so that they check what a client receives.

// Successful completion
pub const SUCCESSFUL_COMPLETION: &str = "00000";

// Warning
pub const WARNING: &str = "01000";
pub const PRIVILEGE_NOT_REVOKED: &str = "01006";
pub const PRIVILEGE_NOT_GRANTED: &str = "01007";

// No data
pub const NO_DATA: &str = "02000";

// Connection exception
pub const SQLCLIENT_UNABLE_TO_ESTABLISH_SQLCONNECTION: &str = "08001";
pub const CONNECTION_DOES_NOT_EXIST: &str = "08003";
pub const SQLSERVER_REJECTED_ESTABLISHMENT_OF_SQLCONNECTION: &str = "08004";
pub const CONNECTION_FAILURE: &str = "08006";
pub const TRANSACTION_RESOLUTION_UNKNOWN: &str = "08007";
pub const PROTOCOL_VIOLATION: &str = "08P01";

// Feature not supported
pub const FEATURE_NOT_SUPPORTED: &str = "0A000";

// Invalid grantor
pub const INVALID_GRANT_OPERATION: &str = "0LP01";

// Diagnostics exception
pub const STACKED_DIAGNOSTICS_ACCESSED_WITHOUT_ACTIVE_HANDLER: &str = "0Z002";

// Case not found
pub const CASE_NOT_FOUND: &str = "20000";

// Cardinality violation
pub const CARDINALITY_VIOLATION: &str = "21000";

// Data exception
pub const DATA_EXCEPTION: &str = "22000";
pub const STRING_DATA_RIGHT_TRUNCATION: &str = "22001";
pub const NUMERIC_VALUE_OUT_OF_RANGE: &str = "22003";
pub const NULL_VALUE_NOT_ALLOWED: &str = "22004";
pub const ERROR_IN_ASSIGNMENT: &str = "22005";
pub const INVALID_DATETIME_FORMAT: &str = "22007";
pub const DATETIME_FIELD_OVERFLOW: &str = "22008";
pub const INVALID_TIME_ZONE_DISPLACEMENT_VALUE: &str = "22009";
pub const INVALID_USE_OF_ESCAPE_CHARACTER: &str = "2200C";
pub const ZERO_LENGTH_CHARACTER_STRING: &str = "2200F";
pub const SEQUENCE_GENERATOR_LIMIT_EXCEEDED: &str = "2200H";
pub const SUBSTRING_ERROR: &str = "22011";
pub const DIVISION_BY_ZERO: &str = "22012";
pub const INVALID_PRECEDING_OR_FOLLOWING_SIZE: &str = "22013";
pub const INVALID_ARGUMENT_FOR_NTILE_FUNCTION: &str = "22014";
pub const INTERVAL_FIELD_OVERFLOW: &str = "22015";
pub const INVALID_ARGUMENT_FOR_NTH_VALUE_FUNCTION: &str = "22016";
pub const INVALID_ESCAPE_CHARACTER: &str = "22019";
pub const INVALID_REGULAR_EXPRESSION: &str = "2201B";
pub const INVALID_ARGUMENT_FOR_LOGARITHM: &str = "2201E";
pub const INVALID_ARGUMENT_FOR_POWER_FUNCTION: &str = "2201F";
pub const INVALID_ARGUMENT_FOR_WIDTH_BUCKET_FUNCTION: &str = "2201G";
pub const INVALID_ROW_COUNT_IN_LIMIT_CLAUSE: &str = "2201W";
pub const INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE: &str = "2201X";
pub const CHARACTER_NOT_IN_REPERTOIRE: &str = "22021";
pub const INVALID_PARAMETER_VALUE: &str = "22023";
pub const INVALID_ESCAPE_SEQUENCE: &str = "22025";
pub const STRING_DATA_LENGTH_MISMATCH: &str = "22026";
pub const ARRAY_SUBSCRIPT_ERROR: &str = "2202E";
pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
pub const INVALID_BINARY_REPRESENTATION: &str = "22P03";
pub const BAD_COPY_FILE_FORMAT: &str = "22P04";
pub const UNTRANSLATABLE_CHARACTER: &str = "22P05";

// Integrity constraint violation
pub const NOT_NULL_VIOLATION: &str = "23502";
pub const FOREIGN_KEY_VIOLATION: &str = "23503";
pub const UNIQUE_VIOLATION: &str = "23505";
pub const CHECK_VIOLATION: &str = "23514";
pub const EXCLUSION_VIOLATION: &str = "23P01";

// Invalid transaction state
pub const INVALID_TRANSACTION_STATE: &str = "25000";
pub const ACTIVE_SQL_TRANSACTION: &str = "25001";
pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
pub const IDLE_IN_TRANSACTION_SESSION_TIMEOUT: &str = "25P03";

// Invalid SQL statement name
pub const INVALID_SQL_STATEMENT_NAME: &str = "26000";

// Triggered data change violation
pub const TRIGGERED_DATA_CHANGE_VIOLATION: &str = "27000";

// Invalid authorization specification
pub const INVALID_AUTHORIZATION_SPECIFICATION: &str = "28000";
pub const INVALID_PASSWORD: &str = "28P01";

// Dependent privilege descriptors still exist
pub const DEPENDENT_OBJECTS_STILL_EXIST: &str = "2BP01";

// SQL routine exception
pub const FUNCTION_EXECUTED_NO_RETURN_STATEMENT: &str = "2F005";

// Invalid cursor name
pub const INVALID_CURSOR_NAME: &str = "34000";

// Savepoint exception
pub const EXTERNAL_ROUTINE_INVOCATION_EXCEPTION: &str = "39000";
pub const INVALID_SAVEPOINT_SPECIFICATION: &str = "3B001";

// Invalid catalog name
pub const INVALID_CATALOG_NAME: &str = "3D000";

// Invalid schema name
pub const INVALID_SCHEMA_NAME: &str = "3F000";

// Transaction rollback
pub const SERIALIZATION_FAILURE: &str = "40001";
pub const DEADLOCK_DETECTED: &str = "40P01";

// Syntax error or access rule violation
pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
pub const SYNTAX_ERROR: &str = "42601";
pub const INVALID_NAME: &str = "42602";
pub const NAME_TOO_LONG: &str = "42622";
pub const DUPLICATE_COLUMN: &str = "42701";
pub const AMBIGUOUS_COLUMN: &str = "42702";
pub const UNDEFINED_COLUMN: &str = "42703";
pub const UNDEFINED_OBJECT: &str = "42704";
pub const DUPLICATE_OBJECT: &str = "42710";
pub const DUPLICATE_ALIAS: &str = "42712";
pub const DUPLICATE_FUNCTION: &str = "42723";
pub const AMBIGUOUS_FUNCTION: &str = "42725";
pub const GROUPING_ERROR: &str = "42803";
pub const DATATYPE_MISMATCH: &str = "42804";
pub const WRONG_OBJECT_TYPE: &str = "42809";
pub const INVALID_FOREIGN_KEY: &str = "42830";
pub const CANNOT_COERCE: &str = "42846";
pub const UNDEFINED_FUNCTION: &str = "42883";
pub const GENERATED_ALWAYS: &str = "428C9";
pub const RESERVED_NAME: &str = "42939";
pub const UNDEFINED_TABLE: &str = "42P01";
pub const UNDEFINED_PARAMETER: &str = "42P02";
pub const DUPLICATE_CURSOR: &str = "42P03";
pub const DUPLICATE_DATABASE: &str = "42P04";
pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
pub const DUPLICATE_SCHEMA: &str = "42P06";
pub const DUPLICATE_TABLE: &str = "42P07";
pub const AMBIGUOUS_ALIAS: &str = "42P09";
pub const INVALID_COLUMN_REFERENCE: &str = "42P10";
pub const INVALID_CURSOR_DEFINITION: &str = "42P11";
pub const INVALID_FUNCTION_DEFINITION: &str = "42P13";
pub const INVALID_TABLE_DEFINITION: &str = "42P16";
pub const INVALID_OBJECT_DEFINITION: &str = "42P17";
pub const INDETERMINATE_DATATYPE: &str = "42P18";
pub const INVALID_RECURSION: &str = "42P19";
pub const WINDOWING_ERROR: &str = "42P20";

// Insufficient resources
pub const DISK_FULL: &str = "53100";
pub const OUT_OF_MEMORY: &str = "53200";
pub const TOO_MANY_CONNECTIONS: &str = "53300";
pub const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";

// Program limit exceeded
pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
pub const STATEMENT_TOO_COMPLEX: &str = "54001";
pub const TOO_MANY_COLUMNS: &str = "54011";
pub const TOO_MANY_ARGUMENTS: &str = "54023";

// Object not in prerequisite state
pub const OBJECT_NOT_IN_PREREQUISITE_STATE: &str = "55000";
pub const OBJECT_IN_USE: &str = "55006";
pub const CANT_CHANGE_RUNTIME_PARAM: &str = "55P02";
pub const LOCK_NOT_AVAILABLE: &str = "55P03";

// Operator intervention
pub const OPERATOR_INTERVENTION: &str = "57000";
pub const QUERY_CANCELED: &str = "57014";
pub const ADMIN_SHUTDOWN: &str = "57P01";
pub const CRASH_SHUTDOWN: &str = "57P02";
pub const CANNOT_CONNECT_NOW: &str = "57P03";
pub const IDLE_SESSION_TIMEOUT: &str = "57P05";

// System error
pub const SYSTEM_ERROR: &str = "58000";
pub const IO_ERROR: &str = "58030";
pub const UNDEFINED_FILE: &str = "58P01";
pub const DUPLICATE_FILE: &str = "58P02";

// Snapshot failure
pub const SNAPSHOT_TOO_OLD: &str = "72000";

// Configuration file error
pub const CONFIG_FILE_ERROR: &str = "F0000";

// PL/pgSQL error
pub const RAISE_EXCEPTION: &str = "P0001";
pub const NO_DATA_FOUND: &str = "P0002";
pub const TOO_MANY_ROWS: &str = "P0003";
pub const ASSERT_FAILURE: &str = "P0004";

// Internal error
pub const INTERNAL_ERROR: &str = "XX000";
pub const DATA_CORRUPTED: &str = "XX001";

// The kernel's own conditions
/// The schema has changed since the statement was planned.
pub const SCHEMA_CHANGED: &str = "DB001";
/// The replica does not lead its partition, or the partition has no leader.
pub const NOT_LEADER: &str = "DB002";
/// The sender of a checkpoint no longer has it, or its transfer was cancelled.
pub const CHECKPOINT_GONE: &str = "DB004";
/// The trunk has changed what a branch has changed or read. The detail lists the conflicts as JSON.
pub const MERGE_CONFLICT: &str = "DB013";

// File system errors, by their Linux errno
pub const FILE_TOO_LARGE: &str = "FS027";
pub const READ_ONLY_FILE_SYSTEM: &str = "FS030";
pub const FILE_NAME_TOO_LONG: &str = "FS036";
pub const STALE_FILE_HANDLE: &str = "FS116";
