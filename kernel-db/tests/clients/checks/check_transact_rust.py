"""DBOS Transact for Rust. PATH has the program that `../transact_rust` builds."""

from harness import Case, main, run


class TransactRust(Case):
    def test_the_program_passes(self):
        self.assertEqual(run("transact-check", self.absent_database()).stdout, "passed\n")


if __name__ == "__main__":
    main()
