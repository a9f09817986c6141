package scenarios;

import static scenarios.Support.equal;
import static scenarios.Support.query;

import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.springframework.batch.core.BatchStatus;
import org.springframework.batch.core.configuration.support.JdbcDefaultBatchConfiguration;
import org.springframework.batch.core.job.Job;
import org.springframework.batch.core.job.JobExecution;
import org.springframework.batch.core.job.builder.JobBuilder;
import org.springframework.batch.core.job.parameters.JobParameters;
import org.springframework.batch.core.job.parameters.JobParametersBuilder;
import org.springframework.batch.core.launch.JobInstanceAlreadyCompleteException;
import org.springframework.batch.core.launch.JobOperator;
import org.springframework.batch.core.repository.JobRepository;
import org.springframework.batch.core.step.Step;
import org.springframework.batch.core.step.builder.StepBuilder;
import org.springframework.batch.infrastructure.item.database.Order;
import org.springframework.batch.infrastructure.item.database.builder.JdbcBatchItemWriterBuilder;
import org.springframework.batch.infrastructure.item.database.builder.JdbcPagingItemReaderBuilder;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.jdbc.core.DataClassRowMapper;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;

/** Spring Batch copies rows in chunks, fails at a bad row, and restarts from its last chunk. */
public final class UseSpringBatch {
  /** A row of the tables `incoming` and `booked`. */
  public record Payment(int id, int amount) {}

  private static final String TABLES =
      """
      CREATE TABLE incoming (id integer PRIMARY KEY, amount integer);
      CREATE TABLE booked (id integer PRIMARY KEY, amount integer CHECK (amount > 0));
      INSERT INTO incoming SELECT n, n FROM generate_series(1, 100) n;
      UPDATE incoming SET amount = -amount WHERE id = 47;
      """;

  private static Job job(AnnotationConfigApplicationContext context) throws Exception {
    DataSource source = context.getBean(DataSource.class);
    JobRepository repository = context.getBean(JobRepository.class);
    var reader =
        new JdbcPagingItemReaderBuilder<Payment>()
            .name("incoming")
            .dataSource(source)
            .selectClause("id, amount")
            .fromClause("incoming")
            .sortKeys(Map.of("id", Order.ASCENDING))
            .pageSize(10)
            .rowMapper(new DataClassRowMapper<>(Payment.class))
            .build();
    var writer =
        new JdbcBatchItemWriterBuilder<Payment>()
            .dataSource(source)
            .sql("INSERT INTO booked VALUES (:id, :amount)")
            .beanMapped()
            .build();
    writer.afterPropertiesSet();
    Step step =
        new StepBuilder("book", repository)
            .<Payment, Payment>chunk(10)
            .transactionManager(context.getBean(PlatformTransactionManager.class))
            .reader(reader)
            .processor(payment -> payment.id() % 10 == 5 ? null : payment)
            .writer(writer)
            .build();
    return new JobBuilder("payments", repository).start(step).build();
  }

  private static void runTwice(AnnotationConfigApplicationContext context) throws Exception {
    JobOperator operator = context.getBean(JobOperator.class);
    JobParameters january = new JobParametersBuilder().addLong("month", 1L).toJobParameters();
    equal(operator.start(job(context), january).getStatus(), BatchStatus.FAILED);
    equal(query("SELECT count(*), max(id) FROM booked"), List.of("36|40"));

    Support.execute("UPDATE incoming SET amount = abs(amount)");
    equal(operator.start(job(context), january).getStatus(), BatchStatus.COMPLETED);
    equal(query("SELECT count(*), sum(amount) FROM booked"), List.of("90|4550"));
    equal(
        query("SELECT status, write_count FROM batch_step_execution ORDER BY step_execution_id"),
        List.of("FAILED|36", "COMPLETED|54"));
    try {
      operator.start(job(context), january);
      throw new AssertionError("a complete job has run again");
    } catch (JobInstanceAlreadyCompleteException expected) {
      JobRepository repository = context.getBean(JobRepository.class);
      JobExecution last = repository.getLastJobExecution("payments", january);
      equal(last.getJobParameters(), january);
      equal(repository.getJobExecutions(last.getJobInstance()).size(), 2);
    }
  }

  public static void main(String[] args) throws Exception {
    Support.executeResource("org/springframework/batch/core/schema-postgresql.sql");
    Support.execute(TABLES);
    DataSource source = Support.dataSource();
    try (var context = new AnnotationConfigApplicationContext()) {
      context.registerBean("dataSource", DataSource.class, () -> source);
      context.registerBean(
          "transactionManager",
          PlatformTransactionManager.class,
          () -> new JdbcTransactionManager(source));
      context.register(JdbcDefaultBatchConfiguration.class);
      context.refresh();
      runTwice(context);
    }
    Support.executeResource("org/springframework/batch/core/schema-drop-postgresql.sql");
  }
}
