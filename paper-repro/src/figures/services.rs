//! Transactions across partitions, queues and workflows, each beside the same SQL on PostgreSQL.

use bench::{Kind, queues, workflow};

use super::data::Data;
use super::{BEYOND, FURTHER, Figure, Plan, View, chart, runs};
use crate::action::Load;
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::System;

const DBOS: &str = "DBOS, fsync";
const PACKED: &str = "DBOS, packed, fsync";
const POSTGRES: &str = "PostgreSQL, fsync";
const JETSTREAM: &str = "NATS JetStream, no sync per write";
/// Shares of the transfers that span two partitions. A share's index is its x.
const SHARES: [(&str, f64); 5] = [
    ("0", 0.0),
    ("0.1 %", 0.001),
    ("1 %", 0.01),
    ("10 %", 0.1),
    ("100 %", 1.0),
];
const QUEUE_COUNTS: [(&str, u32); 2] = [("1 queue", 1), ("16 queues", 16)];
const BACKLOG_SERIES: [&str; 2] = ["DBOS, with a backlog", "DBOS, without"];
const PACKED_SERIES: [&str; 2] = ["DBOS, packed, with a backlog", "DBOS, packed, without"];
const WORKFLOW_SHAPES: [(&str, workflow::Shape); 3] = [
    ("one step", workflow::Shape::Step),
    ("workflow", workflow::Shape::Direct),
    ("queued workflow", workflow::Shape::Queue),
];

pub const TRANSFERS: Figure = Figure {
    name: "cross-partition",
    title: "Transactions across partitions, against PostgreSQL",
    differ: "PostgreSQL has no partitions, so the share does not matter to it.",
    unit: "transfers/s",
    plan: plan_transfers,
    view: view_transfers,
    ..BEYOND
};

pub const QUEUES: Figure = Figure {
    name: "queues",
    title: "Queues, against PostgreSQL and JetStream",
    differ: "JetStream runs with its default, a sync every two minutes, so it promises less than \
             the two databases. A sync per write needs nats-server 2.10, which Debian 12 lacks.",
    unit: "batches of 100 messages/s",
    plan: plan_queues,
    view: |data| {
        chart::cases(
            data,
            &[[DBOS, POSTGRES], [DBOS, JETSTREAM], [PACKED, JETSTREAM]],
        )
    },
    ..TRANSFERS
};

pub const BACKLOG: Figure = Figure {
    name: "queue-backlog",
    title: "Queues with a backlog",
    unit: QUEUES.unit,
    plan: plan_backlog,
    view: |data| {
        chart::cases(
            data,
            &[BACKLOG_SERIES, PACKED_SERIES, [PACKED_SERIES[1], JETSTREAM]],
        )
    },
    ..FURTHER
};

pub const WORKFLOWS: Figure = Figure {
    name: "workflows",
    title: "Durable workflows, against PostgreSQL",
    differ: "The load replays the library's statements. The library itself would limit the rate.",
    unit: "operations/s",
    plan: plan_workflows,
    view: |data| chart::cases(data, &[[DBOS, POSTGRES]]),
    ..TRANSFERS
};

pub const WORKFLOW_HISTORY: Figure = Figure {
    name: "workflow-history",
    title: "Many stored workflows",
    unit: "operations/s",
    plan: plan_workflow_history,
    view: |data| chart::cost(data, &[[MANY_STORED, NONE_STORED]]),
    ..super::costs::COST
};
const MANY_STORED: &str = "DBOS, with stored workflows";
const NONE_STORED: &str = "DBOS, without them";

/// The same load on one durable node and on PostgreSQL, which gets a connection per core and more.
fn both(kind: &Kind, in_flight: u32, scale: Scale, default_ms: u64) -> [(&'static str, Load); 2] {
    let load = |system| {
        runs::load(
            system,
            kind.clone(),
            in_flight,
            runs::duration(scale, default_ms),
        )
    };
    let postgres = Load {
        connections: 16,
        ..load(System::Postgres)
    };
    [(DBOS, load(System::one(Fsync))), (POSTGRES, postgres)]
}

fn plan_transfers(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, share)) in (0..).map(f64::from).zip(SHARES) {
        let kind = Kind::Txn {
            multi_partition: share,
            accounts: 10_000,
            hot: false,
        };
        for (series, load) in both(&kind, 64, scale, 400) {
            points.push(runs::point(series, x, load, 300).labelled(label));
        }
    }
    let ours = format!(
        "Clients transfer money among 10,000 accounts, with 64 calls in flight. Each case is the \
         share of the transfers that spans two of the node's {} partitions, and so uses two-phase \
         commit. The sum of all balances is checked after each run.",
        scale.partitions()
    );
    Plan::new(ours, points, 4)
}

fn view_transfers(data: &Data<'_>) -> View {
    let mut view = chart::cases(data, &[[DBOS, POSTGRES]]);
    view.panels[0].x_label = "transfers that span two partitions";
    view
}

/// Batches through queues that begin with `stored` messages in all.
fn batches(shape: queues::Shape, stored: u32) -> Kind {
    Kind::Queue(queues::Spec {
        shape,
        size: 256,
        stored,
        consumers: 0,
    })
}

fn plan_backlog(scale: Scale) -> Plan {
    let ((label, count), stored) = (QUEUE_COUNTS[1], scale.one_of(2000, 1_000_000));
    let point = |(series, system, shape, stored): (&str, System, queues::Shape, u32)| {
        let duration = runs::duration(scale, 5000);
        let load = runs::load(system, batches(shape, stored), count, duration);
        let point = runs::point(series, 0.0, load.clone(), 1000 + u64::from(stored) / 50);
        Point {
            action: Box::new(move |systems| {
                let outcome = load.clone().action(0.0)(systems);
                systems.stop(&load.system);
                outcome
            }),
            ..point.labelled(label)
        }
    };
    let ours = format!(
        "The load of `queues`, each run on a new durable node. With a backlog, the queues first \
         get {} messages in all, so a receive returns old messages.",
        super::number(stored.into())
    );
    let (plain, packed) = (queues::Shape::Batch, queues::Shape::Packed);
    let sides = [
        (BACKLOG_SERIES[0], System::one(Fsync), plain, stored),
        (BACKLOG_SERIES[1], System::one(Fsync), plain, 0),
        (PACKED_SERIES[0], System::one(Fsync), packed, stored),
        (PACKED_SERIES[1], System::one(Fsync), packed, 0),
        (JETSTREAM, System::Peer("jetstream-nosync"), plain, 0),
    ];
    Plan::new(ours, sides.map(point).into(), 0)
}

fn plan_queues(scale: Scale) -> Plan {
    let kind = batches(queues::Shape::Batch, 0);
    let mut points = Vec::new();
    for (x, (label, count)) in (0..).map(f64::from).zip(QUEUE_COUNTS) {
        let [ours, postgres] = both(&kind, count, scale, 2000);
        let jetstream = Load {
            system: System::Peer("jetstream-nosync"),
            ..ours.1.clone()
        };
        let [(_, packed), _] = both(&batches(queues::Shape::Packed, 0), count, scale, 2000);
        for (series, load) in [ours, (PACKED, packed), postgres, (JETSTREAM, jetstream)] {
            points.push(runs::alone(
                runs::point(series, x, load, 500).labelled(label),
            ));
        }
    }
    let ours = "Each client has a queue of its own. It sends, receives and acknowledges batches of \
        100 messages of 256 bytes. A packed queue stores a batch as one row, and has no provenance.";
    Plan::new(ours, points, 4)
}

fn plan_workflows(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, (label, shape)) in (0..).map(f64::from).zip(WORKFLOW_SHAPES) {
        let kind = Kind::Workflow(workflow::Spec { shape, stored: 0 });
        let [(_, mut ours), postgres] = both(&kind, 64, scale, 700);
        // DBOS Transact creates a database of its own.
        ours.system = System::NewDatabase;
        for (series, load) in [(DBOS, ours), postgres] {
            points.push(runs::point(series, x, load, 700).labelled(label));
        }
    }
    let ours = "64 clients send the statements of DBOS Transact for Python. A workflow has three \
        steps. A queued one is also enqueued and dequeued, and its result is read.";
    Plan::new(ours, points, 4)
}

fn plan_workflow_history(scale: Scale) -> Plan {
    let (many, mut points) = (
        scale.pick(&[2000], &[1_000_000], &[1_000_000])[0],
        Vec::new(),
    );
    for (x, &(label, shape)) in (0..).map(f64::from).zip(&WORKFLOW_SHAPES[1..]) {
        for (series, name, stored) in [
            (NONE_STORED, "workflows-none", 0),
            (MANY_STORED, "workflows-many", many),
        ] {
            let kind = Kind::Workflow(workflow::Spec { shape, stored });
            let load = runs::load(System::own(name, 1), kind, 64, runs::duration(scale, 3000));
            points.push(runs::point(series, x, load, 3000).labelled(label));
        }
    }
    let ours = format!(
        "64 clients run the load of the figure `workflows` on two durable nodes in turn. One stores \
         {} finished workflows.",
        super::number(many.into())
    );
    Plan::new(&ours, points, 200)
}
