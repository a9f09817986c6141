//! The simple and the extended query protocol, after the login.
//!
//! Drivers send `BEGIN` unasked, so the connection tracks a transaction's status for them. Each
//! query still has its own snapshot, as under READ COMMITTED.

use std::collections::HashMap;
use std::sync::Arc;

use anyhow::{Result, bail};
use datafusion::arrow::datatypes::SchemaRef;
use pg_wire::frame::{Bind, Frontend};
use pgwire::messages::PgWireBackendMessage as Backend;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete, PortalSuspended,
    TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::{
    CommandComplete, EmptyQueryResponse, ReadyForQuery, TransactionStatus,
};
use tokio::sync::Notify;
use tokio_postgres::types::Type;

use super::binary;
use super::results::{Cursor, Formats, column_types, row_description};
use super::wire::{Reader, Writer, violation};
use crate::error::{SqlError, SqlState};
use crate::query::{Parameter, Rows, Session, Statement, parse};

const PREPARED_MAX: usize = 256;
const PORTALS_MAX: usize = 16;

struct Prepared {
    /// The text takes far less memory than its syntax tree.
    sql: String,
    parameters: Vec<Type>,
    /// `None` unless the statement returns rows.
    schema: Option<SchemaRef>,
}

struct Portal {
    prepared: Arc<Prepared>,
    formats: Formats,
    state: PortalState,
}

enum PortalState {
    Bound(Vec<Parameter>),
    Suspended(Cursor),
    Finished,
    /// An error or another statement has ended the query early.
    Abandoned,
}

pub struct Connection<'a> {
    session: Session,
    writer: &'a mut Writer,
    prepared: HashMap<String, Arc<Prepared>>,
    /// At most one is suspended, because the session runs one query at a time.
    portals: HashMap<String, Portal>,
    status: TransactionStatus,
}

impl<'a> Connection<'a> {
    pub fn new(session: Session, writer: &'a mut Writer) -> Self {
        Self {
            session,
            writer,
            prepared: HashMap::new(),
            portals: HashMap::new(),
            status: TransactionStatus::Idle,
        }
    }

    pub async fn run(mut self, reader: &mut Reader, cancel: &Notify) -> Result<()> {
        self.ready().await?;
        loop {
            let message = reader.receive().await?;
            if matches!(message, Frontend::Terminate) {
                return Ok(());
            }
            let is_last = matches!(
                message,
                Frontend::Query(_)
                    | Frontend::Sync
                    | Frontend::Refused {
                        extended: false,
                        ..
                    }
            );
            let handled = tokio::select! {
                biased;
                () = cancel.notified() => Err(cancelled()),
                () = reader.closed() => return Ok(()),
                handled = self.handle(message) => handled,
            };
            match handled {
                Ok(()) if is_last => self.ready().await?,
                Ok(()) => self.writer.flush_if_full().await?,
                Err(error) if self.session.is_closed() => return Err(error),
                Err(error) => {
                    self.writer.error("ERROR", &error)?;
                    self.writer.flush().await?;
                    // The protocol discards the messages up to the next Sync.
                    while !is_last && !matches!(reader.receive().await?, Frontend::Sync) {}
                    self.ready().await?;
                }
            }
        }
    }

    async fn ready(&mut self) -> Result<()> {
        if self.status == TransactionStatus::Idle {
            self.portals.clear();
        }
        if self.suspended().is_none() {
            self.session.finish().await?;
        }
        self.writer
            .put(Backend::ReadyForQuery(ReadyForQuery::new(self.status)))?;
        self.writer.flush().await
    }

    async fn handle(&mut self, message: Frontend) -> Result<()> {
        match message {
            Frontend::Query(sql) => self.run_script(&sql).await,
            Frontend::Parse(message) => self.prepare(message).await,
            Frontend::Bind(body) => self.bind(Bind::read(&body)?),
            Frontend::Describe(message) => self.describe(message),
            Frontend::Execute(message) => self.execute(message).await,
            Frontend::Close(message) => self.close(message),
            Frontend::Flush => self.writer.flush().await,
            Frontend::Sync => Ok(()),
            Frontend::Refused { error, .. } => Err(error.into()),
            _ => bail!(violation("unexpected message")),
        }
    }

    fn suspended(&mut self) -> Option<&mut PortalState> {
        let mut states = self.portals.values_mut().map(|portal| &mut portal.state);
        states.find(|state| matches!(state, PortalState::Suspended(_)))
    }

    /// The session, for a new statement.
    fn free_session(&mut self) -> &mut Session {
        if let Some(state) = self.suspended() {
            *state = PortalState::Abandoned;
        }
        &mut self.session
    }

    async fn run_script(&mut self, sql: &str) -> Result<()> {
        let statements = parse(sql)?;
        if statements.is_empty() {
            self.start(None, &[]).await?;
        }
        for statement in statements {
            if let Some(rows) = self.start(Some(statement), &[]).await? {
                self.writer
                    .put(row_description(&rows.schema, &Formats::default()))?;
                self.fetch(Cursor::new(rows, Formats::default()), u64::MAX)
                    .await?;
            }
        }
        Ok(())
    }

    /// Starts a query, or runs any other statement to its end.
    async fn start(
        &mut self,
        statement: Option<Statement>,
        parameters: &[Parameter],
    ) -> Result<Option<Rows>> {
        let Some(statement) = statement else {
            self.writer
                .put(Backend::EmptyQueryResponse(EmptyQueryResponse::new()))?;
            return Ok(None);
        };
        let (tag, status) = match statement {
            Statement::Query(query) => {
                return self
                    .free_session()
                    .start(&query, parameters)
                    .await
                    .map(Some);
            }
            Statement::Set { name, value } => {
                self.free_session().set(&name, value.as_deref()).await?;
                ("SET", self.status)
            }
            Statement::Deallocate(name) => {
                self.prepared
                    .retain(|own, _| name.as_ref().is_some_and(|name| name != own));
                ("DEALLOCATE", self.status)
            }
            Statement::Begin => {
                self.session.begin();
                ("BEGIN", TransactionStatus::Transaction)
            }
            Statement::Commit => {
                self.session.commit();
                ("COMMIT", TransactionStatus::Idle)
            }
            Statement::Rollback => {
                self.free_session().rollback().await?;
                ("ROLLBACK", TransactionStatus::Idle)
            }
        };
        self.status = status;
        self.complete(tag).map(|()| None)
    }

    async fn fetch(&mut self, mut cursor: Cursor, rows_max: u64) -> Result<PortalState> {
        let sent = cursor.send(self.writer, rows_max).await?;
        if sent == rows_max {
            self.writer
                .put(Backend::PortalSuspended(PortalSuspended::new()))?;
            return Ok(PortalState::Suspended(cursor));
        }
        self.complete(&format!("SELECT {sent}"))?;
        Ok(PortalState::Finished)
    }

    fn complete(&mut self, tag: &str) -> Result<()> {
        self.writer
            .put(Backend::CommandComplete(CommandComplete::new(
                tag.to_owned(),
            )))
    }

    async fn prepare(&mut self, message: Parse) -> Result<()> {
        let name = message.name.unwrap_or_default();
        make_room(
            &mut self.prepared,
            &name,
            PREPARED_MAX,
            "prepared statements",
        )?;
        let declared = message.type_oids.into_iter().map(Type::from_oid);
        let declared = declared.map(|ty| ty.unwrap_or(Type::UNKNOWN)).collect();
        let (parameters, schema) = match parse(&message.query)?.as_slice() {
            [Statement::Query(query)] => {
                let description = self.free_session().describe(query, declared).await?;
                (description.parameters, Some(description.schema))
            }
            [] | [_] => (declared, None),
            _ => bail!(SqlError::new(
                SqlState::SYNTAX_ERROR,
                "cannot prepare several statements at once"
            )),
        };
        let prepared = Prepared {
            sql: message.query,
            parameters,
            schema,
        };
        self.prepared.insert(name, Arc::new(prepared));
        self.writer
            .put(Backend::ParseComplete(ParseComplete::new()))
    }

    fn bind(&mut self, mut message: Bind<'_>) -> Result<()> {
        let name = message.portal.to_owned();
        make_room(&mut self.portals, &name, PORTALS_MAX, "portals")?;
        let prepared = self.statement(message.statement)?;
        let (given, needed) = (message.parameters, prepared.parameters.len());
        if given != needed {
            bail!(violation(format!(
                "the statement needs {needed} parameters, but got {given}"
            )));
        }
        let formats = Formats::new(message.parameter_formats, given)?;
        let types = prepared.parameters.iter().enumerate();
        let values =
            types.map(|(index, ty)| parameter(index, ty, message.next_parameter(), &formats));
        let state = PortalState::Bound(values.collect::<Result<_>>()?);
        let columns = prepared
            .schema
            .as_ref()
            .map_or(0, |schema| schema.fields().len());
        let formats = Formats::new(message.result_formats, columns)?;
        self.portals.insert(
            name,
            Portal {
                prepared,
                formats,
                state,
            },
        );
        self.writer.put(Backend::BindComplete(BindComplete::new()))
    }

    fn describe(&mut self, message: Describe) -> Result<()> {
        let name = message.name.unwrap_or_default();
        let (prepared, formats) = if message.target_type == TARGET_TYPE_BYTE_STATEMENT {
            let prepared = self.statement(&name)?;
            let oids = prepared.parameters.iter().map(Type::oid).collect();
            self.writer
                .put(Backend::ParameterDescription(ParameterDescription::new(
                    oids,
                )))?;
            (prepared, Formats::default())
        } else {
            let portal = self.portal(&name)?;
            (portal.prepared.clone(), portal.formats.clone())
        };
        self.writer.put(match &prepared.schema {
            Some(schema) => row_description(schema, &formats),
            None => Backend::NoData(NoData::new()),
        })
    }

    async fn execute(&mut self, message: Execute) -> Result<()> {
        let name = message.name.unwrap_or_default();
        let rows_max = match message.max_rows {
            ..=0 => u64::MAX,
            count => count as u64,
        };
        let portal = self.portal(&name)?;
        let (prepared, formats) = (portal.prepared.clone(), portal.formats.clone());
        let state = match std::mem::replace(&mut portal.state, PortalState::Abandoned) {
            PortalState::Bound(parameters) => {
                match self.start(parse(&prepared.sql)?.pop(), &parameters).await? {
                    Some(rows) => {
                        if prepared.schema.as_deref().map(column_types)
                            != Some(column_types(&rows.schema))
                        {
                            bail!(SqlError::unsupported(
                                "the types of the result have changed since the statement was prepared"
                            ));
                        }
                        self.fetch(Cursor::new(rows, formats), rows_max).await?
                    }
                    None => PortalState::Finished,
                }
            }
            PortalState::Suspended(cursor) => self.fetch(cursor, rows_max).await?,
            PortalState::Finished => self.complete("SELECT 0").map(|()| PortalState::Finished)?,
            PortalState::Abandoned => bail!(SqlError::new(
                SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
                "an error or a later statement has ended this portal's query"
            )),
        };
        self.portal(&name)?.state = state;
        Ok(())
    }

    fn close(&mut self, message: Close) -> Result<()> {
        let name = message.name.unwrap_or_default();
        match message.target_type {
            TARGET_TYPE_BYTE_STATEMENT => drop(self.prepared.remove(&name)),
            _ => drop(self.portals.remove(&name)),
        }
        self.writer
            .put(Backend::CloseComplete(CloseComplete::new()))
    }

    fn statement(&self, name: &str) -> Result<Arc<Prepared>, SqlError> {
        self.prepared.get(name).cloned().ok_or_else(|| {
            let message = format!("prepared statement \"{name}\" does not exist");
            SqlError::new(SqlState::INVALID_SQL_STATEMENT_NAME, message)
        })
    }

    fn portal(&mut self, name: &str) -> Result<&mut Portal, SqlError> {
        self.portals.get_mut(name).ok_or_else(|| {
            let message = format!("portal \"{name}\" does not exist");
            SqlError::new(SqlState::INVALID_CURSOR_NAME, message)
        })
    }
}

fn cancelled() -> anyhow::Error {
    SqlError::new(
        SqlState::QUERY_CANCELED,
        "canceling statement due to user request",
    )
    .into()
}

fn make_room<T>(map: &mut HashMap<String, T>, name: &str, max: usize, what: &str) -> Result<()> {
    map.remove(name);
    if map.len() >= max {
        let message = format!("a connection can have at most {max} {what}");
        bail!(SqlError::new(
            SqlState::CONFIGURATION_LIMIT_EXCEEDED,
            message
        ));
    }
    Ok(())
}

fn parameter(
    index: usize,
    ty: &Type,
    bytes: Option<&[u8]>,
    formats: &Formats,
) -> Result<Parameter> {
    let sent_as = if formats.is_binary(index) {
        ty
    } else {
        &Type::TEXT
    };
    let text = bytes
        .map(|bytes| binary::decode(sent_as, bytes))
        .transpose();
    let text = text.map_err(|cause| {
        let message = format!("parameter ${} is not a valid {ty}: {cause}", index + 1);
        SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message)
    })?;
    Ok(Parameter {
        ty: ty.clone(),
        text,
    })
}
