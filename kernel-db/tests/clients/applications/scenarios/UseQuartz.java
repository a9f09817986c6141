package scenarios;

import static org.quartz.CalendarIntervalScheduleBuilder.calendarIntervalSchedule;
import static org.quartz.CronScheduleBuilder.cronSchedule;
import static org.quartz.JobBuilder.newJob;
import static org.quartz.SimpleScheduleBuilder.simpleSchedule;
import static org.quartz.TriggerBuilder.newTrigger;
import static scenarios.Support.equal;
import static scenarios.Support.query;

import java.sql.SQLException;
import java.time.Instant;
import java.util.Date;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.postgresql.ds.PGSimpleDataSource;
import org.quartz.DisallowConcurrentExecution;
import org.quartz.Job;
import org.quartz.JobDataMap;
import org.quartz.JobExecutionContext;
import org.quartz.JobKey;
import org.quartz.PersistJobDataAfterExecution;
import org.quartz.Scheduler;
import org.quartz.SchedulerException;
import org.quartz.Trigger;
import org.quartz.TriggerKey;
import org.quartz.impl.SchedulerRepository;
import org.quartz.impl.StdSchedulerFactory;
import org.quartz.impl.calendar.HolidayCalendar;
import org.quartz.impl.matchers.GroupMatcher;

/** Two clustered Quartz schedulers run the jobs that a third has left in the JDBC store. */
public final class UseQuartz {
  private static final JobKey COUNTER = JobKey.jobKey("counter");
  private static final TriggerKey NEW_YEAR = TriggerKey.triggerKey("new year", "rare");
  private static final BlockingQueue<Integer> COUNTS = new LinkedBlockingQueue<>();

  /** Counts its runs in the job's stored data. */
  @DisallowConcurrentExecution
  @PersistJobDataAfterExecution
  public static final class Counter implements Job {
    @Override
    public void execute(JobExecutionContext context) {
      JobDataMap data = context.getJobDetail().getJobDataMap();
      data.put("count", data.getInt("count") + 1);
      COUNTS.add(data.getInt("count"));
    }
  }

  private static Scheduler open(String instance) throws SchedulerException {
    PGSimpleDataSource source = Support.dataSource();
    Properties settings = new Properties();
    settings.put("org.quartz.scheduler.instanceId", instance);
    settings.put("org.quartz.scheduler.idleWaitTime", "1000");
    settings.put("org.quartz.scheduler.skipUpdateCheck", "true");
    settings.put("org.quartz.scheduler.makeSchedulerThreadDaemon", "true");
    settings.put("org.quartz.threadPool.threadCount", "2");
    settings.put("org.quartz.threadPool.makeThreadsDaemons", "true");
    String store = "org.quartz.jobStore.";
    settings.put(store + "class", "org.quartz.impl.jdbcjobstore.JobStoreTX");
    settings.put(store + "driverDelegateClass", "org.quartz.impl.jdbcjobstore.PostgreSQLDelegate");
    settings.put(store + "isClustered", "true");
    settings.put(store + "makeThreadsDaemons", "true");
    settings.put(store + "dataSource", instance);
    String pool = "org.quartz.dataSource." + instance + ".";
    settings.put(pool + "provider", "hikaricp");
    settings.put(pool + "driver", "org.postgresql.Driver");
    settings.put(pool + "URL", source.getUrl());
    settings.put(pool + "user", source.getUser());
    settings.put(pool + "password", source.getPassword());
    Scheduler scheduler = new StdSchedulerFactory(settings).getScheduler();
    // The members of a cluster have one name, which a process may otherwise use only once.
    SchedulerRepository.getInstance().remove(scheduler.getSchedulerName());
    return scheduler;
  }

  private static Date day(String text) {
    return Date.from(Instant.parse(text + "T00:00:00Z"));
  }

  private static void schedule(Scheduler scheduler) throws SchedulerException {
    var job = newJob(Counter.class).withIdentity(COUNTER).usingJobData("count", 0);
    scheduler.addJob(job.storeDurably().build(), false);
    var tenTimes = simpleSchedule().withIntervalInMilliseconds(50).withRepeatCount(9);
    tenTimes.withMisfireHandlingInstructionIgnoreMisfires();
    for (int trigger = 0; trigger < 2; trigger++) {
      scheduler.scheduleJob(newTrigger().forJob(COUNTER).withSchedule(tenTimes).build());
    }

    HolidayCalendar holidays = new HolidayCalendar();
    holidays.addExcludedDate(day("2091-01-01"));
    scheduler.addCalendar("holidays", holidays, false, false);
    var rare = newTrigger().forJob(COUNTER).startAt(day("2090-06-01"));
    rare.withIdentity(NEW_YEAR).modifiedByCalendar("holidays");
    scheduler.scheduleJob(rare.withSchedule(cronSchedule("0 0 0 1 1 ?")).build());
    var monthly = calendarIntervalSchedule().withIntervalInMonths(1);
    scheduler.scheduleJob(rare.withIdentity("monthly", "rare").withSchedule(monthly).build());
    scheduler.pauseTriggers(GroupMatcher.triggerGroupEquals("rare"));
  }

  private static void inspect(Scheduler scheduler) throws SchedulerException, SQLException {
    equal(scheduler.getJobDetail(COUNTER).getJobDataMap().getInt("count"), 20);
    equal(scheduler.getTriggersOfJob(COUNTER).size(), 2);
    equal(scheduler.getTriggerState(NEW_YEAR), Trigger.TriggerState.PAUSED);
    scheduler.resumeAll();
    equal(scheduler.getTriggerState(NEW_YEAR), Trigger.TriggerState.NORMAL);
    equal(scheduler.getTrigger(NEW_YEAR).getNextFireTime(), day("2092-01-01"));
    Trigger monthly = scheduler.getTrigger(TriggerKey.triggerKey("monthly", "rare"));
    equal(monthly.getFireTimeAfter(day("2090-06-02")), day("2090-07-01"));
    equal(query("SELECT count(*) FROM qrtz_fired_triggers"), List.of("0"));
    scheduler.clear();
    equal(query("SELECT count(*) FROM qrtz_triggers"), List.of("0"));
  }

  public static void main(String[] args) throws Exception {
    Support.executeResource("org/quartz/impl/jdbcjobstore/tables_postgres.sql");
    Scheduler client = open("client");
    schedule(client);
    List<Scheduler> cluster = List.of(open("first"), open("second"));
    for (Scheduler member : cluster) {
      member.start();
    }
    for (int count = 1; count <= 20; count++) {
      equal(COUNTS.poll(10, TimeUnit.MINUTES), count);
    }
    equal(
        query("SELECT instance_name FROM qrtz_scheduler_state ORDER BY 1"),
        List.of("first", "second"));
    for (Scheduler member : cluster) {
      member.shutdown(true);
    }
    inspect(client);
    client.shutdown();
  }
}
