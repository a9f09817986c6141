"""node-postgres. NODE_PATH names the folder that holds the package `pg`."""

from harness import HERE, Case, main, run


class NodePostgres(Case):
    def test_the_script_passes(self):
        self.assertEqual(run("node", HERE / "node_postgres.cjs", self.url).stdout, "passed\n")


if __name__ == "__main__":
    main()
