package scenarios;

import static scenarios.Support.equal;
import static scenarios.Support.fails;
import static scenarios.Support.query;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.FlywayException;
import org.flywaydb.core.api.configuration.FluentConfiguration;
import org.flywaydb.database.postgresql.PostgreSQLConfigurationExtension;

/** Flyway migrates, validates, survives a failed migration, repairs, baselines and cleans. */
public final class UseFlyway {
  private static final Path FOLDER = Path.of("migrations");

  private static final String TABLES =
      """
      CREATE TYPE state AS ENUM ('open', 'paid');
      CREATE DOMAIN amount AS numeric(10, 2) CHECK (VALUE >= 0);
      CREATE SEQUENCE invoice_number START 100;
      CREATE TABLE customer (id serial PRIMARY KEY, name text NOT NULL UNIQUE);
      CREATE TABLE invoice (
        id bigint PRIMARY KEY DEFAULT nextval('invoice_number'),
        customer_id integer NOT NULL REFERENCES customer,
        total amount NOT NULL,
        state state NOT NULL DEFAULT 'open'
      );
      """;

  private static final String DATA =
      """
      INSERT INTO customer (name) VALUES ('${owner}'), ('Bob');
      COPY invoice (customer_id, total) FROM stdin;
      1\t10.5
      1\t4
      2\t7
      \\.
      CREATE PROCEDURE pay(invoice_id bigint) LANGUAGE plpgsql AS $$
      BEGIN
        UPDATE invoice SET state = 'paid' WHERE id = invoice_id;
      END $$;
      CREATE FUNCTION gross(net numeric) RETURNS numeric LANGUAGE sql AS 'SELECT net * 1.2';
      CALL pay(101);
      CREATE MATERIALIZED VIEW revenue AS SELECT sum(total) FROM invoice WHERE state = 'paid';
      """;

  private static final String VIEW =
      """
      CREATE OR REPLACE VIEW debt AS
      SELECT name, %s AS total FROM customer JOIN invoice ON customer_id = customer.id
      WHERE state = 'open' GROUP BY name;
      """;

  private static FluentConfiguration configure() {
    FluentConfiguration configuration = Flyway.configure();
    // CREATE INDEX CONCURRENTLY would wait for the transaction that holds Flyway's lock.
    configuration
        .getConfigurationExtension(PostgreSQLConfigurationExtension.class)
        .setTransactionalLock(false);
    return configuration
        .dataSource(Support.dataSource())
        .schemas("shop")
        .locations("filesystem:" + FOLDER)
        .placeholders(Map.of("owner", "Ada"))
        .cleanDisabled(false);
  }

  private static void write(String name, String sql) throws IOException {
    Files.writeString(FOLDER.resolve(name + ".sql"), sql);
  }

  private static List<String> states(Flyway flyway) {
    return Arrays.stream(flyway.info().all())
        .map(each -> each.getDescription() + " " + each.getState())
        .toList();
  }

  public static void main(String[] args) throws Exception {
    Files.createDirectory(FOLDER);
    write("V1__tables", TABLES);
    write("V2__data", DATA);
    write("V3__index", "CREATE INDEX CONCURRENTLY by_customer ON invoice (customer_id);");
    write("R__debt", VIEW.formatted("sum(total)"));
    equal(configure().load().migrate().migrationsExecuted, 4);
    equal(query("SELECT * FROM shop.debt ORDER BY name"), List.of("Ada|10.50", "Bob|7.00"));
    equal(query("SELECT * FROM shop.revenue"), List.of("4.00"));
    equal(configure().load().migrate().migrationsExecuted, 0);

    String addColumn = "ALTER TABLE customer ADD city text DEFAULT 'London';";
    write("V4__city", addColumn + "INSERT INTO customer (name) VALUES ('Bob');");
    fails(FlywayException.class, () -> configure().load().migrate());
    equal(query("SELECT * FROM shop.customer ORDER BY id"), List.of("1|Ada", "2|Bob"));
    write("V4__city", addColumn);
    write("R__debt", VIEW.formatted("gross(sum(total))"));
    equal(configure().load().migrate().migrationsExecuted, 2);
    equal(query("SELECT * FROM shop.debt ORDER BY name"), List.of("Ada|12.600", "Bob|8.400"));

    write("V4__city", "-- Changes the checksum.\n" + addColumn);
    Flyway flyway = configure().load();
    equal(flyway.validateWithResult().invalidMigrations.size(), 1);
    equal(flyway.repair().migrationsAligned.size(), 1);
    flyway.validate();
    equal(
        String.join(", ", states(flyway)),
        "<< Flyway Schema Creation >> SUCCESS, tables SUCCESS, data SUCCESS, index SUCCESS,"
            + " debt SUPERSEDED, city SUCCESS, debt SUCCESS");
    equal(flyway.clean().schemasDropped, List.of("shop"));

    // In a schema that it has not created, Flyway drops the objects one by one.
    Support.execute("CREATE TABLE legacy (id integer)");
    Flyway adopting = configure().schemas("public").load();
    fails(FlywayException.class, adopting::migrate);
    Flyway baselined =
        configure().schemas("public").baselineOnMigrate(true).baselineVersion("0").load();
    equal(baselined.migrate().migrationsExecuted, 5);
    equal(baselined.clean().schemasCleaned, List.of("public"));
    String remaining =
        """
        SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace
        UNION ALL SELECT typname FROM pg_type WHERE typnamespace = 'public'::regnamespace
        UNION ALL SELECT proname FROM pg_proc WHERE pronamespace = 'public'::regnamespace
        """;
    equal(query(remaining), List.of());
  }
}
