//! What the protocol needs from the node behind it.
//!
//! The protocol side knows messages, portals, formats and session settings; the backend knows SQL and partitions. The
//! boundary is the implicit transaction: everything up to one Sync, or all of one simple query, is handed over at once,
//! unless some of it must be seen before its end (`implicit`).
//!
//! What holds: transactions of one connection are submitted in the order of their Syncs; transactions of different lanes
//! never overlap on one connection, so a client that pipelines sees its own effects in order.
//! Inside an explicit transaction (BEGIN) statements are handed over one by one. Left to the
//! protocol side: SET, SHOW, RESET, DISCARD, DEALLOCATE, the names of savepoints and COPY never
//! reach the backend.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use bytes::Bytes;
use futures::future::LocalBoxFuture;

use kernel_base::context::Context;
pub use kernel_base::error::Notice;
use kernel_base::error::{Error, Result};
use kernel_base::meter::Meter;
use kernel_base::scratch::{self, Scratch};
use kernel_sql_syntax::admin::Admin;
pub use kernel_sql_syntax::transaction::Isolation;
use kernel_sql_types::reply::Origin;
use kernel_sql_types::scope::{Actor, NameScope};
use kernel_sql_types::settings::name_scope;
use kernel_sql_types::stream::{Effects, RowStream};
use kernel_sql_types::{DataType, Value};

/// A result column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub data_type: DataType,
    /// The table column that it shows; none if it is computed.
    pub origin: Option<Origin>,
}

/// What a statement does to the transaction it is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Reads,
    Writes,
    /// Reads a time that is over, which no transaction changes: alone.
    Past,
    /// DDL. It resolves its names when it runs. Later statements must be planned after it has run.
    Schema,
    /// Calls a function that may run DDL. Later statements must be planned after it has run.
    Dynamic,
}

/// A statement that the backend has planned.
#[derive(Clone)]
pub struct Statement {
    /// Types of $1, $2, ...
    pub params: Vec<DataType>,
    /// Result columns; none if the statement returns no rows.
    pub columns: Option<Vec<Column>>,
    pub effect: Effect,
    /// Of a query's rows.
    pub effects: Effects,
    /// A transaction with this statement takes the next number of the client's session (I11).
    pub numbered: bool,
    /// It may change a setting, or ask for the id or the modes of its transaction.
    pub uses_session: bool,
    /// Its client learns the columns only with the result, so they may still change with the schema.
    pub may_reshape: Cell<bool>,
    /// The backend's own plan.
    pub handle: Arc<dyn Any + Send + Sync>,
}

/// A statement with values for its parameters: one Execute, or one statement of a simple query.
#[derive(Clone)]
pub struct Bound {
    pub statement: Rc<Statement>,
    pub params: Vec<Value>,
}

/// What one statement of a committed transaction did.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    /// Values in the order of `Statement::columns`.
    pub rows: Vec<Vec<Value>>,
    /// Command tag as PostgreSQL prints it: `INSERT 0 1`, `SELECT 5`.
    pub tag: String,
    pub notices: Vec<Notice>,
    /// Memory of a large result, which counts until this is dropped. Unless it is empty it is the reply of the whole transaction, and
    /// what its statements did is in there. In a box: few have it, and the others are no larger than what they are made of.
    pub unsent: Option<Box<Bytes>>,
    /// The columns, if they differ from the statement's. See [`Statement::may_reshape`].
    pub columns: Option<Arc<Vec<Column>>>,
}

/// A transaction that came to nothing, or whose end is not known (class Unknown).
#[derive(Clone, Debug, PartialEq)]
pub struct Failed {
    /// What the statements before the one that failed did: shown to the client, and undone.
    pub before: Vec<Outcome>,
    pub error: Error,
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        let before = Vec::new();
        Self { before, error }
    }
}

/// Where a transaction runs, as far as the order on its connection is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Touches no table: may run beside anything.
    Any,
    /// Stays on this partition: may be submitted while earlier ones of the same partition are not committed yet. The
    /// backend keeps the order of submission.
    Partition(u32),
    /// Writes in several partitions: in the order of its connection like those of any other partition.
    Several,
    /// Everything earlier must be finished first, and everything later waits: DDL, reads of several partitions.
    Alone,
}

/// What a connection's settings allow its statements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    #[default]
    ReadWrite,
    /// `default_transaction_read_only`. An explicit transaction follows its own mode instead.
    ReadOnly,
    /// `dbos.as_of`, with its commit stamp. It holds inside explicit transactions too.
    Past(u64),
}

/// A transaction submitted and not answered yet.
#[derive(Clone, Debug)]
pub struct Running {
    /// Microseconds since the epoch.
    pub started_us: i64,
    /// Text of the transaction's first statement.
    pub query: Arc<str>,
}

/// One client connection, as the backend may see it. Lives on the event loop.
pub struct ConnInfo {
    /// Unique among the open connections of the cluster; see [`Backend::pids`].
    pub pid: i32,
    /// Client address and port, or `[local]` on the Unix socket.
    pub peer: String,
    pub user: Arc<str>,
    /// See [`Context::account`].
    pub account: u32,
    /// The id of its branch. None on the trunk.
    pub branch: Option<u64>,
    pub database: String,
    /// The client's session (I11), if it named one in its startup options.
    pub session: Option<u128>,
    /// The request number that the client gave last, in its startup options or by `SET dbos.request`: only under such a number does it
    /// send a request again (I11). Those that count on from there are new.
    pub given_request: Cell<u64>,
    pub application_name: RefCell<String>,
    pub(crate) statement_timeout: Cell<super::StatementTimeout>,
    /// 0: as long as the statement may take. Set by `SET lock_timeout`.
    pub lock_timeout_ms: Cell<u64>,
    /// Transactions of the connection take effect in their order, whatever happens to one of them. Else only while all goes well, and
    /// those of different partitions do not wait for each other. Set by `SET dbos.pipeline_order`.
    pub ordered: Cell<bool>,
    /// The transaction that is being submitted has [`Lane::Alone`]. The backend resets it.
    pub is_alone: Cell<bool>,
    pub access: Cell<Access>,
    /// Transactions submitted since the start.
    pub submitted: Cell<u64>,
    /// Nothing more comes from the client: it is gone, or only listens for what it has asked.
    pub hung_up: Arc<AtomicBool>,
    /// Submitted and not answered, oldest first; empty: idle.
    pub running: RefCell<VecDeque<Running>>,
    pub activity: super::Activity,
    pub(crate) inbox: super::listen::Inbox,
    pub(crate) signals: Rc<super::standing::Signals>,
    pub(crate) context: RefCell<Arc<Context>>,
    pub(crate) scope: RefCell<Arc<NameScope>>,
}

impl ConnInfo {
    pub fn new(peer: String, session: Option<u128>, next_request: u64, context: Context) -> Self {
        Self {
            pid: context.pid,
            account: context.account(),
            branch: context.branch.map(|branch| branch.id),
            peer,
            user: context.user.as_str().into(),
            database: context.database.clone(),
            session,
            given_request: Cell::new(next_request),
            application_name: RefCell::default(),
            statement_timeout: Cell::default(),
            lock_timeout_ms: Cell::new(0),
            ordered: Cell::new(true),
            is_alone: Cell::new(false),
            access: Cell::default(),
            submitted: Cell::new(0),
            hung_up: Arc::default(),
            running: RefCell::default(),
            activity: super::Activity::new(),
            inbox: Default::default(),
            signals: Rc::default(),
            scope: RefCell::new(Arc::new(name_scope(&context))),
            context: RefCell::new(Arc::new(context)),
        }
    }

    /// The context of the connection's next statement.
    pub fn context(&self) -> Arc<Context> {
        Arc::clone(&self.context.borrow())
    }

    /// The scope in which the connection's next statement resolves names. The pointer changes only
    /// when the scope does.
    pub fn scope(&self) -> Arc<NameScope> {
        Arc::clone(&self.scope.borrow())
    }

    pub(crate) fn set_context(&self, mut context: Context) {
        self.statement_timeout().show_in(&mut context);
        let scope = name_scope(&context);
        if scope != *self.scope() {
            *self.scope.borrow_mut() = Arc::new(scope);
        }
        *self.context.borrow_mut() = Arc::new(context);
    }
}

/// How a client proves its user's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Certificate,
    Scram,
}

/// A client that asks to connect.
#[derive(Clone, Debug)]
pub struct Login {
    pub user: String,
    pub database: String,
    /// As [`ConnInfo::peer`].
    pub client: String,
    /// `None` without TLS.
    pub method: Option<Method>,
    /// The startup message's values of `role` and `session_authorization`.
    pub identity: BTreeMap<String, String>,
    /// The startup option `dbos.relay`: `task` or `mount`, if a worker connects for a sandbox.
    pub relay: Option<String>,
    /// The first value of the startup option `dbos.confined`.
    pub confinement: Option<String>,
    /// Every value of the startup option `dbos.branch`. A relay adds its own to its client's.
    pub branches: Vec<String>,
}

/// What the backend knows about a new connection.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    /// The settings in it are defaults, which the startup message overrides.
    pub context: Context,
    pub warnings: Vec<Notice>,
    /// The node's default and the role's quota.
    pub statement_timeout: super::StatementTimeout,
    /// Counts the connection against its role's quota until it is dropped.
    pub permit: Option<Rc<dyn Any>>,
}

/// How an explicit transaction runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnMode {
    pub isolation: Isolation,
    pub read_only: bool,
    /// It is only shown: no transaction waits for a safe snapshot.
    pub deferrable: bool,
}

/// An open explicit transaction. One call at a time; dropping it rolls it back.
pub trait ExplicitTxn {
    /// Runs a statement: its outcome, which nobody else sees yet. After an error the statement has
    /// no effect. The transaction must then end or return to a savepoint; before that, COPY may run
    /// statements to locate the bad row.
    ///
    /// A query may send its first rows to `stream`. The outcome then has the rest.
    fn run(
        &self,
        statement: Bound,
        stream: Option<Arc<dyn RowStream>>,
    ) -> LocalBoxFuture<'static, Result<Outcome>>;

    /// Returns the next `count` rows of a query with [`Statement::effects`], and computes no
    /// others. The first call with a handle opens a cursor, which lasts as long as the handle.
    fn fetch(
        &self,
        _query: Bound,
        _handle: std::sync::Weak<()>,
        _count: usize,
    ) -> LocalBoxFuture<'static, Result<Outcome>> {
        Box::pin(async { Err(Error::internal("this backend runs no query in parts")) })
    }

    /// A mark to return to.
    fn savepoint(&self) -> usize;

    /// Undoes what was written since the mark; locks may stay.
    fn rollback_to(&self, mark: usize);

    /// Undoes what was done since the mark, and starts a task that releases the locks taken since.
    fn release_locks(&self, _mark: usize) -> Option<tokio::task::JoinHandle<()>> {
        None
    }

    /// Nobody returns to `mark` any more; `older` is the newest mark before it, or 0.
    fn release(&self, mark: usize, older: usize);

    /// Memory that it takes between statements, roughly.
    fn memory(&self) -> usize;

    /// Nothing of it will be committed, and there is no savepoint to return to: lets go of what others wait for.
    fn give_up(&self);

    /// The isolation changes only before the first statement.
    fn set_mode(&self, mode: TxnMode);

    /// The commit stores this session and request id, and does nothing if they are stored (I11).
    fn set_request(&self, request: (u128, u64));

    /// Commits: everything or nothing; on an error nothing happened unless its class is Unknown.
    fn commit(&self) -> LocalBoxFuture<'static, Result<()>>;
}

/// Does the part of an INSERT that needs no transaction, on any thread.
pub trait RowEncoder: Send + Sync {
    /// `next` appends the parameters of one row to an empty list, or returns false. The result
    /// replaces [`Statement::handle`]. That statement then inserts all rows, without parameters. It
    /// fails with 55000 if the table has changed, and its errors do not name a row.
    fn encode(
        &self,
        next: &mut dyn FnMut(&mut Vec<Value>) -> Result<bool>,
    ) -> Result<Arc<dyn Any + Send + Sync>>;
}

/// The node behind the protocol. Everything happens on the event loop, so futures need not be
/// `Send`.
pub trait Backend {
    /// The pids for this server's connections. There must be more than `Limits::connections`.
    fn pids(&self) -> RangeInclusive<i32> {
        1..=i32::MAX
    }

    /// The name and the value of a further ParameterStatus for the greeting.
    fn announcement(&self) -> Option<(&'static str, String)> {
        None
    }

    /// Finds the database of a new connection. An error refuses the connection.
    fn admit(&self, login: &Login) -> LocalBoxFuture<'static, Result<Admission>> {
        Box::pin(std::future::ready(Ok(Admission {
            context: Context::of_user(&login.user),
            ..Admission::default()
        })))
    }

    /// The current SCRAM verifier of a user, or the reason why no password is valid for it.
    fn password(
        &self,
        _user: &str,
    ) -> LocalBoxFuture<'static, Result<Result<String, &'static str>>> {
        Box::pin(std::future::ready(Err(Error::unsupported("passwords"))))
    }

    /// Reports a successful login on a secure node.
    fn logged_in(&self, _login: &Login, _pid: i32) {}

    /// Reports a refused login on a secure node.
    fn login_refused(&self, _login: &Login, _cause: &str) {}

    /// Plans one statement. `param_oids` may be shorter than the statement's parameters; 0 means "find out".
    /// Usually ready at once; the connection reads on only when it is.
    fn prepare(
        &self,
        conn: &Rc<ConnInfo>,
        sql: &Arc<str>,
        param_oids: &[u32],
    ) -> LocalBoxFuture<'static, Result<Statement>>;

    /// A plan that `sql` shares with statements that differ only in their literals, if there is one.
    /// The statement shows no parameters, and must be run with the returned values.
    fn prepare_shared(
        &self,
        _conn: &Rc<ConnInfo>,
        _sql: &Arc<str>,
    ) -> Option<(Statement, Vec<Value>)> {
        None
    }

    /// Describes an administrative statement.
    fn prepare_admin(&self, _admin: Admin) -> Result<Statement> {
        Err(Error::unsupported("an administrative statement"))
    }

    /// Plans a statement again if the connection's search path has changed since it was planned.
    fn replan(
        &self,
        _conn: &Rc<ConnInfo>,
        _statement: &Statement,
    ) -> Option<LocalBoxFuture<'static, Result<Statement>>> {
        None
    }

    /// A new value for `txid_current()`, unique in the cluster; 0 if there are none.
    fn transaction_id(&self) -> i64 {
        0
    }

    /// Makes the backend pass notifications to [`ConnInfo::offer`]. Returns the position after which
    /// none is missed.
    fn listen(&self) -> LocalBoxFuture<'static, Result<u64>> {
        Box::pin(std::future::ready(Err(Error::unsupported("LISTEN"))))
    }

    /// The meter for work that another thread does for the connection.
    fn meter(&self, _conn: &Rc<ConnInfo>) -> Option<Arc<dyn Meter>> {
        None
    }

    /// The event loop begins to work for the connection. Returns the time, if `served` needs it.
    fn begin_serving(&self, _conn: &ConnInfo) -> Option<Instant> {
        None
    }

    /// Ends the work that `begin_serving` has announced.
    fn served(&self, _conn: &ConnInfo, _since: Option<Instant>) {}

    /// What the connection must await before it handles a message of so many bytes.
    fn turn(&self, _conn: &ConnInfo, _bytes: usize) -> Option<LocalBoxFuture<'static, ()>> {
        None
    }

    /// Temporary files for the results of large cursors.
    fn scratch(&self) -> Scratch {
        scratch::in_memory()
    }

    /// An encoder for an INSERT of one row of parameters, if its table allows one.
    fn row_encoder(&self, _conn: &ConnInfo, _insert: &Statement) -> Option<Arc<dyn RowEncoder>> {
        None
    }

    /// True for an INSERT that fires a trigger.
    fn inserts_with_triggers(&self, _statement: &Statement) -> bool {
        false
    }

    /// Reports that a statement of the client could not be prepared.
    fn rejected(&self, _conn: &ConnInfo) {}

    /// Reports an error 42501 that is sent to the client.
    fn denied(&self, _conn: &ConnInfo, _error: &Error) {}

    /// The stamp of the snapshot with this name, if there is one.
    fn snapshot_stamp(&self, _name: &str) -> LocalBoxFuture<'static, Result<Option<u64>>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    /// Whether the connection would be a superuser as `actor`. Fails if it may not be that actor.
    fn is_superuser(
        &self,
        _conn: &Rc<ConnInfo>,
        actor: Actor,
    ) -> LocalBoxFuture<'static, Result<bool>> {
        Box::pin(std::future::ready(match actor.is_anonymous() {
            true => Ok(true),
            false => Err(Error::unsupported("changing the role")),
        }))
    }

    /// Releases the advisory locks of the connection's session.
    fn unlock_all(&self, _conn: &ConnInfo) {}

    /// 42601 if the statement cannot be parsed, whatever its names mean.
    fn check_syntax(&self, sql: &str) -> Result<()>;

    /// Where `txn` runs. Called right before `submit`.
    fn lane(&self, conn: &Rc<ConnInfo>, txn: &[Bound]) -> Lane;

    /// Runs the statements as one transaction: the outcomes of all, in order, once it is committed, or what it failed
    /// with. Must submit before it returns, not at the first poll: the
    /// order of calls is the order of execution. `number` is session and number (I11).
    fn submit(
        &self,
        conn: &Rc<ConnInfo>,
        txn: Vec<Bound>,
        number: Option<(u128, u64)>,
    ) -> LocalBoxFuture<'static, Result<Vec<Outcome>, Failed>>;

    /// The connection's short path, if the backend has one. It is valid until `disconnected`.
    fn direct_calls(&self, _conn: &Rc<ConnInfo>) -> Option<Rc<dyn super::DirectCalls>> {
        None
    }

    /// Starts a standing call without credits. The backend adds its results to `results`.
    fn stand(
        &self,
        _conn: &Rc<ConnInfo>,
        _statement: Bound,
        _start: super::StandingStart,
        _results: Weak<super::StandingCall>,
    ) -> Result<Box<dyn super::Registration>> {
        Err(Error::unsupported("WATCH"))
    }

    /// Opens an explicit transaction. Everything the connection submitted before is finished.
    fn begin(&self, conn: &Rc<ConnInfo>, mode: TxnMode) -> Result<Rc<dyn ExplicitTxn>>;

    /// The highest timestamp seen here, which everything asked for from now on comes after: hybrid logical microseconds.
    fn seen(&self) -> u64;

    /// What is asked for here from now on comes after `ts`, as another node told it; 55000 if that is too far ahead.
    fn observe(&self, ts: u64) -> Result<()>;

    /// Asks to end what the connection is running (57014), if that is still possible. The secret was checked.
    fn cancel(&self, pid: i32);

    /// A connection finished its startup; `conn` shows its state (dbos.sessions, dbos.statements) until `disconnected`.
    fn connected(&self, conn: &Rc<ConnInfo>);

    /// The connection is gone. What it submitted still runs.
    fn disconnected(&self, conn: &Rc<ConnInfo>);
}
