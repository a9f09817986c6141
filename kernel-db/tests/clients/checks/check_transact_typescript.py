"""DBOS Transact for TypeScript. NODE_PATH names the folder that holds its packages."""

from harness import HERE, Case, main, run


class TransactTypeScript(Case):
    def test_the_script_passes(self):
        url = self.absent_database()
        done = run("node", "--test-reporter=tap", HERE / "transact.cjs", url, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertRegex(done.stdout, r"# pass [1-9]")


if __name__ == "__main__":
    main()
