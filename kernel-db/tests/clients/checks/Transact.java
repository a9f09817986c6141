import dev.dbos.transact.DBOS;
import dev.dbos.transact.StartWorkflowOptions;
import dev.dbos.transact.config.DBOSConfig;
import dev.dbos.transact.database.SystemDatabase;
import dev.dbos.transact.exceptions.DBOSQueueDuplicatedException;
import dev.dbos.transact.workflow.*;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import java.util.stream.Stream;

/**
 * Uses the features of DBOS Transact for Java, and prints results that are the same in every run.
 *
 * <p>usage: java Transact.java JDBC_URL USER
 */
public class Transact {
  static final Duration PATIENCE = Duration.ofMinutes(2);
  static final Duration DAY = Duration.ofDays(1);
  static final Instant START = Instant.now().minus(DAY);
  static final Instant END = Instant.now().plus(DAY);
  static DBOS dbos;
  static Flows flows;
  /** The calls that the library offers only through its administration servers. */
  static SystemDatabase database;

  public interface Flows {
    int twice(int number);

    int fail();

    String converse();

    void tick(Instant time, Object context);
  }

  @WorkflowClassName("flows")
  public static class DurableFlows implements Flows {
    @Workflow
    public int twice(int number) {
      return dbos.runStep(() -> 2 * number, "double");
    }

    @Workflow
    public int fail() {
      dbos.runStep(() -> 1, "first");
      return dbos.runStep(() -> Integer.parseInt("no number"), "second");
    }

    @Workflow
    public String converse() {
      dbos.setEvent("state", "waiting");
      String message = dbos.<String>recv("topic", PATIENCE).orElseThrow();
      dbos.writeStream("log", message);
      dbos.writeStream("log", flows.twice(4));
      dbos.closeStream("log");
      dbos.sleep(Duration.ofMillis(10));
      return message + " " + dbos.patch("new");
    }

    @Workflow
    public void tick(Instant time, Object context) {}
  }

  static void show(String what, Object value) {
    System.out.println(what + ": " + value);
  }

  static void list(String what, ListWorkflowsInput filter) {
    Stream<WorkflowStatus> found = dbos.listWorkflows(filter).stream();
    show(what, found.map(row -> row.workflowId() + " " + row.status()).sorted().toList());
  }

  static WorkflowHandle<Integer, RuntimeException> start(StartWorkflowOptions options) {
    return dbos.startWorkflow(() -> flows.twice(21), options);
  }

  static void messages() {
    var handle = dbos.startWorkflow(() -> flows.converse(), new StartWorkflowOptions("talk"));
    show("event", dbos.getEvent("talk", "state", PATIENCE));
    dbos.send("talk", "hello", "topic", "key");
    dbos.sendBulk(List.of(new SendMessage("talk", "hello", "topic", "key")));
    show("reply", handle.getResult());
    dbos.readStream("talk", "log").forEachRemaining(value -> show("stream", value));
    show("events", dbos.getAllEvents("talk"));
    show("messages", database.getAllNotifications("talk").size());
    show("steps", dbos.listWorkflowSteps("talk").stream().map(StepInfo::functionName).toList());
  }

  static void queues() {
    var limits = QueueOptions.setConcurrency(2).andWorkerConcurrency(1).andPriorityEnabled(true);
    dbos.registerQueue("limited", limits.andRateLimit(5, Duration.ofSeconds(1)));
    dbos.registerQueue("split", QueueOptions.setPartitionQueue(true).andConcurrency(1));
    var limited = new StartWorkflowOptions().withQueue("limited").withPriority(3);
    var unique = limited.withDeduplicationId("only");
    var delayed = start(unique.withWorkflowId("q-delayed").withDelay(DAY).withTimeout(PATIENCE));
    try {
      start(unique.withWorkflowId("q-duplicate"));
    } catch (DBOSQueueDuplicatedException expected) {
      show("duplicate of", database.findWorkflowIdByDeduplicationId("limited", "only"));
    }
    list("queued", new ListWorkflowsInput().withQueuesOnly(true));
    dbos.setWorkflowDelay("q-delayed", Duration.ofMillis(1));
    show("delayed", delayed.getResult());
    for (String key : List.of("a", "b")) {
      var options = new StartWorkflowOptions("q-" + key).withQueue("split");
      show("partition " + key, start(options.withQueuePartitionKey(key)).getResult());
    }
    dbos.updateQueue("limited", QueueOptions.setConcurrency(4));
    show("queue", dbos.findQueue("limited"));
    show("deleted", dbos.deleteQueue("split"));
    show("queues", dbos.listQueues().stream().map(queue -> queue.name()).sorted().toList());
  }

  static void forks() throws Exception {
    try {
      dbos.startWorkflow(() -> flows.fail(), new StartWorkflowOptions("broken")).getResult();
    } catch (RuntimeException error) {
      show("error", error.getMessage());
    }
    show("fork", dbos.forkWorkflow("q-a", 1, new ForkOptions("copy")).getResult());
    var options = new ForkFromFailureOptions.FromLastFailure().withQueue("unserved");
    String retry = database.forkFromFailure(List.of("broken"), options).get(0);
    show("inherited steps", dbos.listWorkflowSteps(retry).size());
    dbos.deleteWorkflow(retry);
    var exported = database.exportWorkflow("talk", true);
    dbos.deleteWorkflow("talk", true);
    list("after the deletion", new ListWorkflowsInput());
    database.importWorkflow(exported);
    list("after the import", new ListWorkflowsInput());
  }

  static void lists() {
    var all = new ListWorkflowsInput();
    dbos.updateWorkflowAttributes("q-b", Map.of("customer", 7, "tier", "gold"));
    list("by attribute", all.withAttributes(Map.of("customer", 7)));
    list("by prefix", all.withWorkflowIdPrefix("q-").withSortDesc(true).withLimit(2).withOffset(1));
    list("by status", all.withStatus(WorkflowState.ERROR).withStartTime(START).withEndTime(END));
    list("by queue", all.withQueueName("split").withDequeuedAfter(START).withCompletedBefore(END));
    list("children", all.withHasParent(true).withParentWorkflowId("talk"));
    list("originals", all.withWasForkedFrom(true));
    list("forks", all.withForkedFrom("q-a").withWorkflowName("twice"));
    var workflows = new GetWorkflowAggregatesInput().withGroupByStatus(true).withSelectCount(true);
    show("workflows", sorted(database.getWorkflowAggregates(workflows)));
    var timed = workflows.withSelectMaxQueueWait(true).withSelectMaxTotalLatency(true);
    show("buckets", !database.getWorkflowAggregates(timed.withTimeBucketSize(DAY)).isEmpty());
    var steps = new GetStepAggregatesInput().withGroupByFunctionName(true).withGroupByStatus(true);
    show("step counts", database.getStepAggregates(steps.withSelectCount(true)).size());
    show("metrics", sorted(database.getMetrics(START, END)));
    show("versions", dbos.listApplicationVersions().size());
  }

  static List<String> sorted(List<?> rows) {
    return rows.stream().map(Object::toString).sorted().toList();
  }

  static void schedulesAndDebouncing() throws Exception {
    var yearly = new WorkflowSchedule("yearly", "tick", "flows", "0 0 0 1 1 *");
    dbos.createSchedule(yearly);
    dbos.applySchedules(yearly.withContext("changed"));
    dbos.triggerSchedule("yearly").getResult();
    dbos.pauseSchedule("yearly");
    var paused = dbos.listSchedules(List.of(ScheduleStatus.PAUSED), null, List.of("year"));
    show("paused", paused.stream().map(WorkflowSchedule::context).toList());
    dbos.deleteSchedule("yearly");
    var debouncer = dbos.<Integer>debouncer();
    debouncer.debounce("key", DAY, () -> flows.twice(1));
    var last = debouncer.debounce("key", Duration.ofMillis(10), () -> flows.twice(2));
    show("debounced", last.getResult());
  }

  static void retention() {
    var finished = new ListWorkflowsInput().withWorkflowIdPrefix("q-");
    database.garbageCollect(START, 1000L);
    list("retained", finished);
    database.garbageCollect(END, null);
    list("collected", finished);
  }

  public static void main(String[] arguments) throws Exception {
    var config = DBOSConfig.defaults("check").withDatabaseUrl(arguments[0]).withEnablePatching();
    config = config.withDbUser(arguments[1]).withDbPassword("");
    try (var library = new DBOS(config)) {
      dbos = library;
      flows = dbos.registerProxy(Flows.class, new DurableFlows());
      dbos.launch();
      database = SystemDatabase.create(config);
      messages();
      queues();
      forks();
      lists();
      schedulesAndDebouncing();
      retention();
      database.close();
    }
  }
}
