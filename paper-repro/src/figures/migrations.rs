//! The whole migrations of Airflow and Wagtail, beside PostgreSQL. The application suite runs them.

use std::time::Duration;

use bench::peers::NotInstalled;

use super::runs::{self, ONE, POSTGRES, TcpLogin};
use super::{FURTHER, Figure, Plan, chart};
use crate::action::{Outcome, block_on};
use crate::plan::Point;
use crate::scale::Scale;
use crate::systems::Durability::Fsync;
use crate::systems::{System, Systems};

const RUNNER: &str = "kernel-db/tests/clients/applications/run.py";
/// An application's index is its x.
const APPLICATIONS: [&str; 2] = ["Airflow", "Wagtail"];

pub const FIGURE: Figure = Figure {
    name: "migrations",
    title: "The migrations of Airflow and Wagtail",
    differ: "The time includes the start of the application and its own work in Python.",
    unit: "whole migrations/minute",
    optional: true,
    plan,
    view: |data| chart::cases(data, &[[ONE, POSTGRES]]),
    ..FURTHER
};

/// Migrates a new database, and returns the seconds that the application's command took.
fn migrate(systems: &Systems, application: &str, login: &TcpLogin) -> anyhow::Result<f64> {
    let name = application.to_lowercase();
    let installed = systems.programs().built.join("../applications");
    if !installed.join(&name).join("installed").exists() {
        return Err(
            NotInstalled(format!("no {application}: run `make setup-applications`")).into(),
        );
    }
    let mut command = login.command("python3");
    command
        .arg("-B")
        .arg(systems.programs().repository.join(RUNNER));
    command.args([&name, &login.url, "--time-migration", "--installed"]);
    Ok(runs::output(command.arg(installed))?.trim().parse()?)
}

fn run(systems: &mut Systems, system: &System, x: f64, scale: Scale) -> anyhow::Result<Outcome> {
    let target = systems.target_mut(system)?;
    let login = TcpLogin::of(target)?;
    let version = block_on(target.version())??;
    if scale != Scale::Smoke {
        // Python compiles an application's modules in its first run.
        systems.prepare_once(system, |systems| {
            let warm_up = |application| migrate(systems, application, &login).map(drop);
            APPLICATIONS.into_iter().try_for_each(warm_up)
        })?;
    }
    let seconds = migrate(systems, APPLICATIONS[x as usize], &login)?;
    Ok(runs::outcome(1, [(x, 60.0 / seconds)], &version))
}

fn plan(scale: Scale) -> Plan {
    let mut points = Vec::new();
    for (x, application) in (0..).map(f64::from).zip(APPLICATIONS) {
        for (series, system) in [(ONE, System::one(Fsync)), (POSTGRES, System::Postgres)] {
            let action = move |systems: &mut Systems| run(systems, &system, x, scale);
            let point = Point::new(series, x, Box::new(action)).labelled(application);
            points.push(runs::planned(point, Duration::from_secs(6), 1000));
        }
    }
    let ours = "`airflow db migrate --use-migration-files` and Wagtail's `manage.py migrate` apply \
                all their migrations to a new database, over TCP.";
    Plan::new(ours, points, 30)
}
