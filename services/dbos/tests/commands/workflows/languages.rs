//! Applications in Go, Java and TypeScript. `make setup-transact` builds them.

use super::{check_commands_on_postgresql, check_commands_on_the_kernel, check_demo, clients};

#[test]
#[ignore = "long: make test-long"]
fn long_commands_match_the_go_and_java_libraries() {
    for language in ["go", "java"] {
        check_commands_on_postgresql(language);
        check_commands_on_the_kernel(language);
    }
}

#[test]
#[ignore = "long: make test-long"]
fn long_the_checkout_examples_survive_the_demo() {
    let programs = clients().join("transact");
    for language in ["go", "java", "typescript"] {
        check_demo(&[language, programs.to_str().unwrap()]);
    }
}
