package scenarios;

import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.StringJoiner;
import org.postgresql.ds.PGSimpleDataSource;

/** What the Java scenarios share. */
final class Support {
  private Support() {}

  static PGSimpleDataSource dataSource() {
    URI url = URI.create(System.getenv("DATABASE_URL"));
    String[] login = url.getUserInfo().split(":", 2);
    int port = url.getPort() < 0 ? 5432 : url.getPort();
    PGSimpleDataSource source = new PGSimpleDataSource();
    source.setUrl("jdbc:postgresql://" + url.getHost() + ":" + port + url.getPath());
    source.setUser(login[0]);
    source.setPassword(login.length > 1 ? login[1] : "");
    return source;
  }

  static void equal(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) {
      throw new AssertionError("got " + actual + ", expected " + expected);
    }
  }

  static <T extends Exception> T fails(Class<T> expected, Runnable action) {
    try {
      action.run();
    } catch (RuntimeException error) {
      if (expected.isInstance(error)) {
        return expected.cast(error);
      }
      throw error;
    }
    throw new AssertionError("expected " + expected.getName());
  }

  static void execute(String sql) throws SQLException {
    try (Connection connection = dataSource().getConnection();
        Statement statement = connection.createStatement()) {
      statement.execute(sql);
    }
  }

  /** Runs a script that comes in an application's jar. */
  static void executeResource(String path) throws IOException, SQLException {
    try (InputStream script = ClassLoader.getSystemResourceAsStream(path)) {
      execute(new String(script.readAllBytes(), StandardCharsets.UTF_8));
    }
  }

  /** The rows of a query, with `|` between the values. */
  static List<String> query(String sql) throws SQLException {
    try (Connection connection = dataSource().getConnection();
        Statement statement = connection.createStatement();
        ResultSet result = statement.executeQuery(sql)) {
      List<String> rows = new ArrayList<>();
      while (result.next()) {
        StringJoiner row = new StringJoiner("|");
        for (int column = 1; column <= result.getMetaData().getColumnCount(); column++) {
          row.add(result.getString(column));
        }
        rows.add(row.toString());
      }
      return rows;
    }
  }
}
