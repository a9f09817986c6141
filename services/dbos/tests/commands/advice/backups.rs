//! The problems of watched stores.

use std::fs;

use rustix::process::Signal;

use super::Scene;
use crate::backup::continuous::{await_coverage, start};
use crate::backup::stores::files;

const UP: &str = "dbos cluster up --nodes 1 --partitions 1";

pub fn let_it_age(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell("dbos backup create b --pace 100 --max-age 1s");
}

pub fn fail_once(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell("dbos backup create b --pace 100 --max-age 1h && mv b away && touch b");
    scene.shell("! dbos backup create b --incremental && rm b && mv away b");
}

pub fn flip_a_stored_byte(scene: &mut Scene) {
    scene.shell(UP);
    scene.backup = Some(start(&scene.site, "b"));
    scene.sql("CREATE TABLE t AS SELECT 1 AS id");
    await_coverage(&scene.site);
    let mut segments = files(&scene.site, "b/segments");
    segments.retain(|path| !path.file_name().unwrap().to_string_lossy().starts_with('.'));
    let newest = segments.last().unwrap();
    let mut bytes = fs::read(newest).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(newest, bytes).unwrap();
}

pub fn lose_changes(scene: &mut Scene) {
    scene.shell(UP);
    let backup = start(&scene.site, "b");
    backup.signal(Signal::STOP);
    scene.sql("CREATE TABLE t AS SELECT 1 AS id");
    scene.shell("dbos cluster kill 1 && dbos cluster restart 1");
    backup.signal(Signal::CONT);
    scene.backup = Some(backup);
}

pub fn restore_a_copy(scene: &mut Scene) {
    scene.shell(UP);
    scene.shell("dbos backup create b --pace 100 && dbos cluster destroy --yes");
    scene.shell(UP);
    scene.shell("dbos backup restore b && dbos install");
}
