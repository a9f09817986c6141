"""pgbench: initialisation and the built-in workload."""

from harness import Case, main, query, run

BALANCED = """
SELECT (SELECT sum(abalance) FROM pgbench_accounts) = sum(delta),
       (SELECT sum(tbalance) FROM pgbench_tellers) = sum(delta),
       (SELECT sum(bbalance) FROM pgbench_branches) = sum(delta),
       count(*)
FROM pgbench_history
"""


class Pgbench(Case):
    def pgbench(self, *arguments):
        # pgbench reports its progress on stderr.
        done = run("pgbench", *arguments, self.url, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotRegex(done.stderr, "(?i)error")
        return done.stdout

    def test_the_built_in_workload_loses_no_transaction(self):
        self.pgbench("-i")
        self.assertEqual(query(self.url, "SELECT count(*) FROM pgbench_accounts"), "100000")
        report = self.pgbench("--client=4", "--transactions=50")
        self.assertIn("actually processed: 200/200", report)
        self.assertEqual(query(self.url, BALANCED), "t|t|t|200")
        for protocol in ["extended", "prepared"]:
            report = self.pgbench("--client=2", "--transactions=25", "-n", "-M", protocol)
            self.assertIn("actually processed: 50/50", report)
        self.assertEqual(query(self.url, BALANCED), "t|t|t|300")


if __name__ == "__main__":
    main()
