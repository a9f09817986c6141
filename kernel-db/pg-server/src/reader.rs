//! A client's messages, one after the other: statements that are prepared, bound, described and executed.
//!
//! What is executed becomes part of the implicit transaction (`implicit`), of the open explicit
//! transaction (`explicit_commands`), or changes the connection itself (`commands`). What holds:
//! after an error everything up to the next Sync is skipped; outside an explicit transaction a
//! portal ends at Sync.

use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use pg_wire::frame::{Bind, Frontend, Head};
use pgwire::messages::extendedquery::Parse;

use super::backend::{Backend, Bound, ConnInfo, Effect, Statement};
use super::budget::{Held, Share};
use super::commands::columns_of;
use super::copy::Load;
use super::errors::{from_wire, protocol};
use super::format::Formats;
use super::long_input;
use super::names::Unsettled;
use super::portals::{Portal, Portals};
use super::queue::{Cursor, Part, Queue, Reply, Shape, kept_bytes, shifted};
use super::settings::Settings;
use super::utility::{Cursors, Planned};
use crate::explicit::{OpenExplicit, aborted};
use kernel_base::error::{Error, Result};
use kernel_sql_syntax::Statement as Parsed;
use kernel_sql_syntax::admin::Admin;
use kernel_sql_syntax::session::Command;
use kernel_sql_types::Value;

/// Prepared statements of one connection.
const PREPARED_MAX: usize = 10_000;
/// What one takes beside its text and its plan, which connections share; a portal takes as much beside its parameters.
pub(super) const PREPARED_OVERHEAD: usize = 512;

/// What a prepared statement does.
pub(super) enum StatementKind {
    Empty,
    Session(Command),
    Query(Rc<Statement>),
    Utility(Box<Planned>),
}

pub(super) struct PreparedStatement {
    pub kind: StatementKind,
    pub shape: Shape,
    pub sql: Arc<str>,
    /// Of one with a name.
    pub held: Option<Held>,
    /// The parameters of a shared plan, which the client wrote as literals.
    pub literals: Vec<Value>,
}

impl PreparedStatement {
    fn new(kind: StatementKind, shape: Shape, sql: impl Into<Arc<str>>) -> Self {
        Self {
            kind,
            shape,
            sql: sql.into(),
            held: None,
            literals: Vec::new(),
        }
    }

    pub fn query(statement: Statement, sql: impl Into<Arc<str>>) -> Self {
        let shape = Shape::of(&statement);
        Self::new(StatementKind::Query(Rc::new(statement)), shape, sql)
    }
}

/// What the connection does after a message.
#[derive(PartialEq, Eq)]
pub enum Next {
    Go,
    End,
}

/// The state of one connection's request side.
pub struct Reader {
    pub(super) backend: Rc<dyn Backend>,
    pub(super) info: Rc<ConnInfo>,
    pub(super) queue: Rc<Queue>,
    /// Memory of statements and portals.
    kept: Rc<Share>,
    /// Memory of what explicit transactions must remember, and of results that are fetched in
    /// parts.
    pub(super) remembered: Rc<Share>,
    pub(super) settings: Settings,
    /// As they were before the present transaction changed some.
    pub(super) saved: Option<Settings>,
    /// A transaction has committed, and the ON COMMIT actions of temporary tables have not run yet.
    pub(super) owes_commit_actions: bool,
    /// Number of the session's next transaction (I11). `None` until the client sets it: something that it may have counted was not.
    pub(super) next_request: Option<u64>,
    pub(super) prepared: HashMap<String, Rc<PreparedStatement>>,
    pub(super) unsettled: Unsettled,
    pub(super) idle_session_timeout: Option<Duration>,
    pub(super) idle_in_transaction_timeout: Option<Duration>,
    /// The socket lacks the current keepalive settings.
    pub(super) is_keepalive_stale: bool,
    pub(super) portals: Portals,
    pub(super) cursors: Cursors,
    /// The COPY FROM whose data the client is sending.
    pub(super) load: Option<Box<Load>>,
    pub(super) part: Part,
    pub(super) txn: Vec<Bound>,
    /// The open explicit transaction.
    pub(super) explicit: Option<OpenExplicit>,
    /// Text of the transaction's first statement.
    pub(super) text: Option<Arc<str>>,
    /// Characters before the present statement in its query.
    pub(super) offset: u32,
    /// A simple query of several statements is under way.
    pub(super) several: bool,
    /// An error was reported: ignore everything up to Sync.
    pub(super) skipping: bool,
    pub(super) scratch: super::direct::Scratch,
}

impl Reader {
    pub fn new(
        backend: Rc<dyn Backend>,
        info: Rc<ConnInfo>,
        queue: Rc<Queue>,
        kept: Share,
        settings: Settings,
        next_request: u64,
    ) -> Self {
        let (auditor, conn) = (Rc::clone(&backend), Rc::clone(&info));
        queue
            .on_denied
            .get_or_init(|| Box::new(move |error| auditor.denied(&conn, error)));
        Self {
            backend,
            info,
            queue,
            remembered: kept.another(),
            kept: Rc::new(kept),
            settings,
            saved: None,
            owes_commit_actions: false,
            next_request: Some(next_request),
            prepared: HashMap::default(),
            unsettled: Unsettled::default(),
            idle_session_timeout: None,
            idle_in_transaction_timeout: None,
            is_keepalive_stale: true,
            portals: Portals::default(),
            cursors: Cursors::default(),
            load: None,
            part: Part::default(),
            txn: Vec::new(),
            explicit: None,
            text: None,
            offset: 0,
            several: false,
            skipping: false,
            scratch: Default::default(),
        }
    }

    /// Takes memory for a message that begins to arrive. Without room it first waits for the answers to what came before on this
    /// connection, which may be what takes it; then it is 53200.
    pub async fn admit(&self, head: Head) -> Result<()> {
        let queue = &self.queue;
        queue.is_followed.set(true);
        wait(|| queue.share.has_room(head.total) || queue.is_idle()).await;
        if !queue.share.has_room(head.total) && !head.is_needed() {
            return Err(queue.share.busy(head.total));
        }
        queue.share.take(head.total);
        Ok(())
    }

    /// Handles one message that has taken `size` bytes.
    pub async fn handle(&mut self, message: Frontend, size: usize) -> Next {
        if !matches!(message, Frontend::Terminate)
            && let Some(load) = self.load.take()
        {
            Box::pin(self.continue_load(load, message)).await;
            self.queue.share.give_back(size);
            return Next::Go;
        }
        match message {
            // The client may still send data for a COPY that has failed.
            Frontend::CopyData(_)
            | Frontend::CopyDone
            | Frontend::CopyFail(_)
            | Frontend::CopyRefused(_) => {
                self.queue.share.give_back(size);
                return Next::Go;
            }
            Frontend::Terminate | Frontend::Sync => self.part.bytes += size,
            // Nothing of it is kept.
            _ if self.skipping => self.queue.share.give_back(size),
            _ => self.part.bytes += size,
        }
        self.undo_failed_names();
        match message {
            Frontend::Terminate => return Next::End,
            Frontend::Sync => {
                self.skipping = false;
                self.finish().await;
            }
            _ if self.skipping => self.leave_out(&message),
            Frontend::Query(text) => self.query(&Arc::new(text)).await,
            Frontend::Refused {
                error,
                extended: false,
            } => self.refuse(from_wire(error)).await,
            extended => {
                let left_out = matches!(extended, Frontend::Refused { .. } | Frontend::Execute(_));
                if let Err(error) = self.extended(extended).await {
                    self.skipping = true;
                    if left_out || !self.txn.is_empty() {
                        self.lose_count();
                    }
                    self.fail(error).await;
                    self.flush_part().await;
                }
            }
        }
        Next::Go
    }

    async fn continue_load(&mut self, mut load: Box<Load>, message: Frontend) {
        let result = match self.load_message(&mut load, message).await {
            Ok(false) => return self.load = Some(load),
            ended => ended.map(drop),
        };
        match (load.query.take(), result) {
            (Some(query), result) => self.resume(query, result).await,
            (None, Ok(())) => {}
            (None, Err(error)) => {
                self.skipping = true;
                self.fail(error).await;
                self.flush_part().await;
            }
        }
    }

    /// A message behind an error.
    fn leave_out(&mut self, message: &Frontend) {
        if matches!(message, Frontend::Refused { .. } | Frontend::Execute(_)) {
            self.lose_count();
        }
    }

    /// I11: a client counts what it sends. What was to be executed and never came to be submitted has no number here, and numbers
    /// that are one off would give a retry the reply of another request.
    pub(super) fn lose_count(&mut self) {
        if self.explicit.is_none() {
            self.next_request = None;
        }
    }

    async fn extended(&mut self, message: Frontend) -> Result<()> {
        match message {
            Frontend::Parse(parse) => self.parse(parse).await,
            Frontend::Bind(message) => {
                if !self.unsettled.is_empty() {
                    let bind = Bind::read(&message).map_err(from_wire)?;
                    self.settle_name(bind.statement).await;
                }
                self.bind(&message).await
            }
            Frontend::Describe(describe) => self.describe(describe).await,
            Frontend::Execute(execute) => self.execute(execute).await,
            Frontend::Close(close) => self.close(close).await,
            Frontend::Flush => self.flush().await,
            Frontend::Refused { error, .. } => Err(from_wire(error)),
            other => Err(protocol(format!("unexpected message {other:?}"))),
        }
    }

    async fn parse(&mut self, parse: Parse) -> Result<()> {
        let name = parse.name.unwrap_or_default();
        // A replacement of the unnamed statement that nothing can undo needs no earlier outcome.
        if !name.is_empty() || !self.part.cursors.is_empty() {
            self.settle_name(&name).await;
        }
        // There is one without a name, whose message was counted as it came.
        let held = match name.is_empty() {
            true => {
                self.set_name("", None);
                None
            }
            false => Some(self.reserve_name(&name, &parse.query)?),
        };
        let query = Arc::new(parse.query);
        let mut prepared = match long_input::statements(self, &query).await?.as_slice() {
            [] => PreparedStatement::new(StatementKind::Empty, Shape::default(), ""),
            [(at, only)] => {
                // Positions in errors count from the start of the message.
                let is_whole = *at == 0
                    && (only.len() == query.len() || only.len() > long_input::COPIED_BYTES_MAX);
                let sql = if is_whole {
                    Arc::clone(only)
                } else {
                    query.as_str().into()
                };
                self.prepare(&sql, &parse.type_oids, name.is_empty())
                    .await?
            }
            _ => {
                return Err(Error::syntax(
                    "cannot insert multiple commands into a prepared statement",
                ));
            }
        };
        prepared.held = held;
        self.set_name(&name, Some(Rc::new(prepared)));
        self.part.replies.push(Reply::ParseComplete);
        Ok(())
    }

    /// Checks that a statement may be prepared under `name`, and takes its memory.
    pub(super) fn reserve_name(&self, name: &str, sql: &str) -> Result<Held> {
        if self.prepared.contains_key(name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(Error::new(sqlstate::DUPLICATE_PREPARED_STATEMENT, message));
        }
        if self.prepared.len() >= PREPARED_MAX {
            let message = format!("more than {PREPARED_MAX} prepared statements on one connection");
            return Err(Error::new(sqlstate::CONFIGURATION_LIMIT_EXCEEDED, message)
                .hint("DEALLOCATE those that are not needed"));
        }
        self.kept.hold(PREPARED_OVERHEAD + sql.len())
    }

    /// Plans one statement of any kind. One that `is_unnamed` usually runs once.
    pub(super) async fn prepare(
        &mut self,
        sql: &Arc<str>,
        oids: &[u32],
        is_unnamed: bool,
    ) -> Result<PreparedStatement> {
        let offset = self.offset;
        let parsed = kernel_sql_syntax::parse(sql);
        // As in PostgreSQL, a syntax error is reported even in a failed transaction.
        let passes_failure = match &parsed {
            Ok(Parsed::Session(Command::Transaction(command))) => command.ends_failure(),
            Ok(_) => false,
            Err(error) => error.sqlstate() == sqlstate::SYNTAX_ERROR,
        };
        if self.explicit_failed() && !passes_failure {
            return Err(aborted());
        }
        let query = |statement| PreparedStatement::query(statement, sql.clone());
        let prepared = match parsed {
            Ok(Parsed::Sql) if is_unnamed && oids.is_empty() => {
                self.plan_unnamed(sql.clone()).await
            }
            Ok(Parsed::Sql) => self.plan_query(sql.clone(), oids).await.map(query),
            Ok(Parsed::Session(command)) => {
                let shape = Shape {
                    params: Rc::default(),
                    columns: columns_of(&command).map(Rc::from),
                };
                Ok(PreparedStatement::new(
                    StatementKind::Session(command),
                    shape,
                    sql.clone(),
                ))
            }
            Ok(Parsed::Utility(utility)) => {
                let planned = Box::pin(self.plan_utility(utility, oids)).await;
                planned.map(|planned| {
                    let shape = planned.shape();
                    PreparedStatement::new(
                        StatementKind::Utility(Box::new(planned)),
                        shape,
                        sql.clone(),
                    )
                })
            }
            Ok(Parsed::Admin(admin)) => Box::pin(self.plan_admin(admin)).await.map(query),
            Err(error) => Err(error),
        };
        prepared.map_err(|error| shifted(error, offset))
    }

    async fn plan_admin(&mut self, admin: Admin) -> Result<Statement> {
        self.catch_up().await?;
        let queue = self.queue.clone();
        wait(|| queue.is_open()).await;
        if self.changes_schema() {
            self.run_schema_change().await?;
        }
        self.backend.prepare_admin(admin)
    }

    /// As `plan_query`, but prefers a plan that statements with other literals share.
    async fn plan_unnamed(&mut self, sql: Arc<str>) -> Result<PreparedStatement> {
        self.catch_up().await?;
        let queue = self.queue.clone();
        wait(|| queue.is_open()).await;
        let shared =
            (!self.changes_schema()).then(|| self.backend.prepare_shared(&self.info, &sql));
        let (statement, literals) = match shared.flatten() {
            Some(shared) => shared,
            None => (self.plan_query(sql.clone(), &[]).await?, Vec::new()),
        };
        let mut prepared = PreparedStatement::query(statement, sql);
        prepared.literals = literals;
        Ok(prepared)
    }

    /// Plans a statement in the backend. It waits for what must run alone, because that may change
    /// what names mean.
    pub(super) async fn plan_query(
        &mut self,
        sql: impl Into<Arc<str>>,
        oids: &[u32],
    ) -> Result<Statement> {
        let sql = &sql.into();
        self.catch_up().await?;
        let queue = self.queue.clone();
        wait(|| queue.is_open()).await;
        let mut planned = self.backend.prepare(&self.info, sql, oids).await;
        if self.changes_schema() && !matches!(&planned, Ok(s) if s.effect == Effect::Schema) {
            // It may use what was created just before it.
            self.run_schema_change().await?;
            planned = self.backend.prepare(&self.info, sql, oids).await;
        }
        planned.inspect_err(|_| self.backend.rejected(&self.info))
    }

    async fn bind(&mut self, message: &Bytes) -> Result<()> {
        let mut bind = Bind::read(message).map_err(from_wire)?;
        let (name, statement) = (bind.portal, bind.statement);
        let prepared = self
            .prepared
            .get(statement)
            .ok_or_else(|| no_statement(statement))?
            .clone();
        if !name.is_empty()
            && (self.portals.get(name).is_some() || self.cursors.get(name).is_some())
        {
            return Err(Error::new(
                sqlstate::DUPLICATE_CURSOR,
                format!("portal \"{name}\" already exists"),
            ));
        }
        if name.is_empty() {
            // What it holds is not needed beside the next one.
            self.portals.remove("");
        }
        let types = &prepared.shape.params;
        if bind.parameters != types.len() {
            return Err(protocol(format!(
                "bind message supplies {} parameters, but prepared statement \"{statement}\" requires {}",
                bind.parameters,
                types.len()
            )));
        }
        let formats = Formats::from_codes(bind.parameter_formats, types.len(), "parameter")?;
        let mut params = Vec::with_capacity(types.len());
        for (n, data_type) in types.iter().enumerate() {
            params.push(match bind.next_parameter() {
                Some(bytes) => {
                    let bytes = message.slice_ref(bytes);
                    long_input::parameter(self, bytes, *data_type, formats.binary(n)).await?
                }
                None => Value::Null,
            });
        }
        params.extend_from_slice(&prepared.literals);
        self.add_portal(name, prepared, params, bind.result_formats)
    }

    /// The last step of a Bind.
    pub(super) fn add_portal(
        &mut self,
        name: &str,
        prepared: Rc<PreparedStatement>,
        params: Vec<Value>,
        result_formats: &[[u8; 2]],
    ) -> Result<()> {
        // Who ends a transaction needs no room.
        let is_command = matches!(prepared.kind, StatementKind::Session(_));
        let held = match !name.is_empty() || self.explicit.is_some() && !is_command {
            true => {
                let bytes = PREPARED_OVERHEAD + kept_bytes(&params);
                Some(self.kept.hold(bytes)?)
            }
            false => None,
        };
        let columns = prepared.shape.columns.as_deref().map_or(0, <[_]>::len);
        let formats = Formats::from_codes(result_formats, columns, "result column")?;
        self.portals.insert(
            name,
            Portal {
                prepared,
                params,
                formats,
                cursor: None,
                paced: None,
                held,
                savepoints: self.explicit.as_ref().map_or(0, OpenExplicit::savepoints),
            },
        );
        self.part.replies.push(Reply::BindComplete);
        Ok(())
    }

    pub(super) fn result(
        &mut self,
        prepared: &PreparedStatement,
        cursor: Rc<Cursor>,
        formats: Formats,
        max_rows: usize,
        describe: bool,
    ) {
        let columns = prepared.shape.columns.clone();
        self.part.replies.push(Reply::Result {
            cursor,
            columns,
            formats,
            max_rows,
            describe,
            context: self.info.context(),
        });
    }

    /// Adds a statement to the transaction, or does it at once if it is about the connection. `None`: empty statement, or COPY.
    pub(super) async fn run(
        &mut self,
        prepared: &PreparedStatement,
        params: Vec<Value>,
    ) -> Result<Option<Rc<Cursor>>> {
        if self.part.awaited.is_some() {
            return Err(Error::unsupported(
                "a statement behind AWAIT in one transaction",
            ));
        }
        match &prepared.kind {
            StatementKind::Empty => Ok(None),
            StatementKind::Session(command) => {
                let outcome = self.command(command).await?;
                Ok(Some(Cursor::done(outcome)))
            }
            StatementKind::Query(statement) => {
                let bound = Bound {
                    statement: statement.clone(),
                    params,
                };
                self.run_query(bound, prepared.sql.clone()).await.map(Some)
            }
            StatementKind::Utility(planned) => {
                Box::pin(self.run_utility(planned, params, prepared.sql.clone())).await
            }
        }
    }

    /// Runs a statement in the open explicit transaction, or adds it to the implicit transaction.
    pub(super) async fn run_query(&mut self, bound: Bound, text: Arc<str>) -> Result<Rc<Cursor>> {
        let bound = self.in_context(bound).await?;
        match self.explicit {
            None => self.collect(bound, text).await,
            Some(_) => self.run_in_explicit(bound, text).await.map(Cursor::done),
        }
    }

    async fn refuse(&mut self, error: Error) {
        self.lose_count();
        self.fail(error).await;
        self.finish().await;
    }

    /// Ends the connection with an error that the client sees after all earlier replies.
    pub fn fatal(&mut self, error: Error) {
        self.queue.push(Part {
            replies: vec![Reply::Fatal(error)],
            ..Part::default()
        });
    }
}

/// Waits without a waker: the connection polls its reader again whenever its writer made progress.
pub(super) async fn wait(condition: impl Fn() -> bool) {
    poll_fn(|_| {
        if condition() {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    })
    .await;
}

pub(super) fn no_statement(name: &str) -> Error {
    let message = if name.is_empty() {
        "unnamed prepared statement does not exist".to_owned()
    } else {
        format!("prepared statement \"{name}\" does not exist")
    };
    Error::new(sqlstate::INVALID_SQL_STATEMENT_NAME, message)
}
