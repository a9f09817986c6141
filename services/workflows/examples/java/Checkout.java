import com.zaxxer.hikari.HikariDataSource;
import dev.dbos.transact.DBOS;
import dev.dbos.transact.StartWorkflowOptions;
import dev.dbos.transact.config.DBOSConfig;
import dev.dbos.transact.migrations.MigrationManager;
import dev.dbos.transact.txstep.JdbcStepFactory;
import dev.dbos.transact.workflow.Queue;
import dev.dbos.transact.workflow.Workflow;
import java.net.URI;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.regex.Pattern;

/**
 * Checkout has steps, transactions, a queue and messages, and survives kill -9 at any point.
 *
 * <p>An order reserves stock, enqueues its payment, waits for the payment's message, and ships. Each
 * transaction inserts a row into order_effect. No constraint prevents a duplicate: the library
 * commits the row together with the record of the step. If the connection is lost during a
 * transaction, the library records that as the step's error.
 *
 * <pre>
 * mvn dependency:copy-dependencies && javac -cp 'target/dependency/*' -d target Checkout.java
 * dbos service create checkout -- java -cp 'target:target/dependency/*' Checkout
 * </pre>
 */
public class Checkout {
  static final int ORDERS = 5;
  static final Queue PAYMENTS = new Queue("payments").withConcurrency(2);
  static final Duration BANK_DELAY = Duration.ofSeconds(4);
  static final Pattern NODE_LIST = Pattern.compile("&host=([^&]+)&port=([^&]+)");
  static final String CREATE_TABLE =
      """
      CREATE TABLE IF NOT EXISTS order_effect (
          effect_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
          order_id int NOT NULL,
          effect text NOT NULL)""";

  public interface Shop {
    String order(int orderId) throws Exception;

    String payment(int orderId) throws Exception;
  }

  public static class DurableShop implements Shop {
    private final DBOS dbos;
    private final JdbcStepFactory transactions;
    /** The library records only the calls that go through this proxy. */
    final Shop proxy;

    DurableShop(DBOS dbos, JdbcStepFactory transactions) {
      this.dbos = dbos;
      this.transactions = transactions;
      this.proxy = dbos.registerProxy(Shop.class, this);
    }

    @Override
    @Workflow
    public String order(int orderId) throws Exception {
      record(orderId, "reserved");
      var options = new StartWorkflowOptions("payment-" + orderId).withQueue(PAYMENTS);
      dbos.startWorkflow(() -> proxy.payment(orderId), options);
      String receipt = dbos.<String>recv("paid", Duration.ofHours(1)).orElseThrow();
      record(orderId, "shipped");
      return receipt;
    }

    @Override
    @Workflow
    public String payment(int orderId) throws Exception {
      String receipt = dbos.runStep(() -> callBank(), "callBank");
      record(orderId, "charged");
      dbos.send("order-" + orderId, receipt, "paid");
      return receipt;
    }

    private void record(int orderId, String effect) throws SQLException {
      transactions.txStep((Connection connection) -> insert(connection, orderId, effect), effect);
    }
  }

  static String insert(Connection connection, int orderId, String effect) throws SQLException {
    var sql = "INSERT INTO order_effect (order_id, effect) VALUES (?, ?)";
    try (var statement = connection.prepareStatement(sql)) {
      statement.setInt(1, orderId);
      statement.setString(2, effect);
      statement.executeUpdate();
    }
    return effect;
  }

  /** Stands for a request to another system. It runs again if a crash interrupts it. */
  static String callBank() throws InterruptedException {
    Thread.sleep(BANK_DELAY.toMillis());
    return UUID.randomUUID().toString();
  }

  /** Converts libpq's URL to JDBC's. With all nodes in it, the driver reconnects to a live one. */
  static DBOSConfig configure(URI url) {
    var addresses = new StringJoiner(",");
    var nodes = NODE_LIST.matcher(url.toString());
    if (nodes.find()) {
      String[] hosts = nodes.group(1).split(",");
      String[] ports = nodes.group(2).split(",");
      for (int node = 0; node < hosts.length; node++) {
        addresses.add(hosts[node] + ":" + ports[node]);
      }
    } else {
      addresses.add(url.getHost() + ":" + url.getPort());
    }
    String[] login = url.getUserInfo().split(":", 2);
    return DBOSConfig.defaults("checkout")
        .withDatabaseUrl("jdbc:postgresql://" + addresses + url.getPath())
        .withDbUser(login[0])
        .withDbPassword(login.length == 2 ? login[1] : "");
  }

  public static void main(String[] arguments) throws Exception {
    String url = System.getenv("DBOS_SYSTEM_DATABASE_URL");
    if (url == null) {
      System.err.println(
          "set DBOS_SYSTEM_DATABASE_URL, or start this program with `dbos service create`");
      System.exit(1);
    }
    var config = configure(new URI(url));
    // This creates the database, which must exist before the pool connects to it.
    MigrationManager.runMigrations(config);
    var pool = new HikariDataSource();
    pool.setJdbcUrl(config.databaseUrl());
    pool.setUsername(config.dbUser());
    pool.setPassword(config.dbPassword());
    try (var connection = pool.getConnection();
        var statement = connection.createStatement()) {
      statement.execute(CREATE_TABLE);
    }

    var dbos = new DBOS(config);
    dbos.registerQueue(PAYMENTS);
    var shop = new DurableShop(dbos, new JdbcStepFactory(dbos, pool)).proxy;
    // Launching resumes the workflows that this executor left unfinished.
    dbos.launch();
    for (int next = 1; next <= ORDERS; next++) {
      int orderId = next;
      // A workflow id is an idempotency key: a restart places no order twice.
      dbos.startWorkflow(() -> shop.order(orderId), new StartWorkflowOptions("order-" + orderId));
    }
    Thread.currentThread().join();
  }
}
