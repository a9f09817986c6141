//! Keeps the submitter's password for the cluster out of a job whose tasks get a login of their own.
//!
//! Only the submitter knows which password that is. Those of other servers stay, and so does a
//! variable that the job sets explicitly.

use std::collections::BTreeMap;

use dbos_client::{Login, Target, first_field, url_encode, without_password};
use dbos_operation::{Result, notify};

use super::{Environment, JobSpec};
use crate::jobs::{Jobs, failure};

/// A task's login outranks these, so most tasks do not miss their password.
const OUTRANKED: [&str; 2] = ["PGPASSWORD", "DBOS_CLUSTER_URL"];

impl JobSpec {
    /// Removes the password with which `jobs` has logged in from the inherited variables.
    pub async fn omit_password(&mut self, jobs: &Jobs) -> Result<()> {
        let Environment::Given(inherited) = &mut self.environment else {
            return Ok(());
        };
        let Some(password) = password_of(jobs.client().login()) else {
            return Ok(());
        };
        let cleaned = without(inherited, password);
        if cleaned == *inherited {
            return Ok(());
        }
        let sql = "SELECT sched.gets_login(current_user::text)";
        let rows = jobs.client().read_all(sql, &[]).await.map_err(failure)?;
        if !first_field::<bool>(&rows)? {
            return Ok(());
        }
        for (name, value) in &*inherited {
            if cleaned.get(name) != Some(value) && !OUTRANKED.contains(&name.as_str()) {
                notify(format!(
                    "note: the job does not get your password in {name}, but a login in DBOS_TASK_URL; `--env {name}` passes the password on"
                ));
            }
        }
        *inherited = cleaned;
        Ok(())
    }
}

/// Beside a certificate, a password is for another server.
fn password_of(login: &Login) -> Option<&str> {
    if login.credential_files().next().is_some() {
        return None;
    }
    str::from_utf8(login.config.get_password()?).ok()
}

fn without(variables: &BTreeMap<String, String>, password: &str) -> BTreeMap<String, String> {
    let mut cleaned = variables.clone();
    // The password may be a common word, which other variables hold by chance.
    cleaned.retain(|name, value| value != password || !name.to_uppercase().contains("PASS"));
    for value in cleaned.values_mut() {
        // This also serves the URLs of drivers, such as `postgresql+psycopg://`.
        for spelling in [password, &url_encode(password)] {
            *value = value.replace(&format!(":{spelling}@"), "@");
        }
        if names(value, password) {
            *value = without_password(value);
        }
    }
    cleaned
}

/// True for a connection string with this password.
fn names(text: &str, password: &str) -> bool {
    // A URL that demands a verified server may leave its authorities to the environment.
    let roots = |name: &str| std::env::var(name).ok().filter(|_| name == "PGSSLROOTCERT");
    let has_it = |login: &Login| login.config.get_password() == Some(password.as_bytes());
    Target::parse_with(text, roots).is_ok_and(|target| target.logins().iter().any(has_it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_password_is_removed_in_every_spelling() {
        for (name, value, expected) in [
            ("PGPASSWORD", "a/b", None),
            ("db_pass", "a/b", None),
            ("PGPASSWORD", "other", Some("other")),
            ("FOLDER", "a/b", Some("a/b")),
            ("URL", "x+y://ann:a%2Fb@h/d", Some("x+y://ann@h/d")),
            ("URL", "postgres://ann:c@h", Some("postgres://ann:c@h")),
        ] {
            let cleaned = without(&[(name.into(), value.into())].into(), "a/b");
            assert_eq!(cleaned.get(name).map(String::as_str), expected, "{value}");
        }
        for value in [
            "postgres://ann:%61%2fb@h/d",
            "postgres://h/d?password=a/b&user=ann",
            "host=h password='a/b' user=ann",
        ] {
            let cleaned = without(&[("URL".into(), value.into())].into(), "a/b");
            let login = Login::parse_with(&cleaned["URL"], |_| None).unwrap();
            assert_eq!(login.config.get_user(), Some("ann"), "{value}");
            assert_eq!(login.config.get_password(), None, "{value}");
        }
    }
}
