import dev.dbos.transact.DBOS;
import dev.dbos.transact.StartWorkflowOptions;
import dev.dbos.transact.config.DBOSConfig;
import dev.dbos.transact.workflow.ForkOptions;
import dev.dbos.transact.workflow.Queue;
import dev.dbos.transact.workflow.Workflow;
import java.net.URI;
import java.time.Duration;
import java.util.Scanner;
import tools.jackson.databind.json.JsonMapper;

/**
 * The Java library's counterpart of app.py. It uses the libraries of ../examples/java.
 *
 * <p>usage: java App URL SCHEMA
 */
public class App {
  static final Duration PATIENCE = Duration.ofMinutes(10);
  static DBOS dbos;
  static Flows flows;

  public interface Flows {
    String child();

    int sample(int number, boolean waits);
  }

  public static class DurableFlows implements Flows {
    @Override
    @Workflow
    public String child() {
      return dbos.<String>recv("go", PATIENCE).orElse(null);
    }

    @Override
    @Workflow
    public int sample(int number, boolean waits) {
      dbos.runStep(() -> 2 * number, "double");
      for (int value = 1; value <= 2; value++) {
        dbos.setEvent("progress", value);
        dbos.writeStream("log", value);
      }
      if (waits) {
        var options = new StartWorkflowOptions(DBOS.workflowId() + "-child");
        dbos.startWorkflow(() -> flows.child(), options);
        dbos.recv("go", PATIENCE);
      }
      return dbos.runStep(() -> 2 * (number + 1), "double");
    }
  }

  static void execute(String[] command) throws Exception {
    String id = command[1];
    var options = new StartWorkflowOptions(id);
    switch (command[0]) {
      case "run" ->
          dbos.startWorkflow(() -> flows.sample(20, false), options.withQueue("served")).getResult();
      case "start" -> dbos.startWorkflow(() -> flows.sample(20, true), options);
      case "park" -> {
        var parked = options.withQueue("parked").withPriority(5).withDeduplicationId(id);
        dbos.startWorkflow(() -> flows.sample(20, false), parked);
      }
      case "fork" -> {
        var fork = new ForkOptions(command[2]).withQueue(command[4]);
        dbos.forkWorkflow(id, Integer.parseInt(command[3]), fork);
      }
      case "cancel" -> dbos.cancelWorkflow(id, true);
      case "resume" -> dbos.resumeWorkflow(id, command[2]);
      case "send" -> dbos.send(id, "now", "go");
      default -> throw new IllegalArgumentException("unknown command: " + command[0]);
    }
  }

  static void serve(URI url, String schema) throws Exception {
    String address = url.getHost() + ":" + url.getPort() + url.getPath();
    dbos =
        new DBOS(
            DBOSConfig.defaults("sample")
                .withDatabaseUrl("jdbc:postgresql://" + address)
                .withDbUser(url.getUserInfo())
                .withDbPassword("")
                .withDatabaseSchema(schema)
                .withListenQueue("served"));
    dbos.registerQueues(new Queue("served"), new Queue("parked").withPriorityEnabled(true));
    flows = dbos.registerProxy(Flows.class, new DurableFlows());
    dbos.launch();
    var json = new JsonMapper();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      execute(json.readValue(lines.nextLine(), String[].class));
      System.out.println("done");
    }
  }

  public static void main(String[] arguments) {
    // Without exit, the library's threads would keep the process alive.
    try {
      serve(new URI(arguments[0]), arguments[1]);
      System.exit(0);
    } catch (Exception error) {
      error.printStackTrace();
      System.exit(1);
    }
  }
}
