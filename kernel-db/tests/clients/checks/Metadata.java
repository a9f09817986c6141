import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.Set;

/** Prints what pgjdbc reports about the objects of shop.sql. The argument is a JDBC URL. */
public class Metadata {
    /** Columns that hold planner statistics, object ids or the database's name. */
    private static final Set<String> VARYING =
            Set.of("CARDINALITY", "PAGES", "SPECIFIC_NAME", "FUNCTION_CAT");

    public static void main(String[] arguments) throws SQLException {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            describeSchema(connection.getMetaData());
            describeResult(connection);
            insert(connection);
        }
    }

    private static void describeSchema(DatabaseMetaData meta) throws SQLException {
        print("schemas", meta.getSchemas(null, "audit"));
        for (String schema : new String[] {"public", "audit"}) {
            print("tables", meta.getTables(null, schema, "%", null));
            print("functions", meta.getFunctions(null, schema, "%"));
            print("arguments", meta.getFunctionColumns(null, schema, "%", "%"));
        }
        for (String table : new String[] {"customer", "purchase", "Line Item", "spending"}) {
            print("columns", meta.getColumns(null, "public", table, "%"));
            print("primary key", meta.getPrimaryKeys(null, "public", table));
            print("imported keys", meta.getImportedKeys(null, "public", table));
            print("exported keys", meta.getExportedKeys(null, "public", table));
            print("indexes", meta.getIndexInfo(null, "public", table, false, true));
        }
        System.out.println("longest name: " + meta.getMaxTableNameLength());
        System.out.println("isolation: " + meta.getDefaultTransactionIsolation());
    }

    private static void describeResult(Connection connection) throws SQLException {
        try (PreparedStatement select = connection.prepareStatement("SELECT * FROM customer")) {
            ResultSetMetaData meta = select.getMetaData();
            for (int i = 1; i <= meta.getColumnCount(); i++) {
                System.out.printf("%s.%s %s(%d) nullable=%d serial=%b%n", meta.getTableName(i),
                        meta.getColumnName(i), meta.getColumnTypeName(i), meta.getPrecision(i),
                        meta.isNullable(i), meta.isAutoIncrement(i));
            }
        }
    }

    private static void insert(Connection connection) throws SQLException {
        connection.setAutoCommit(false);
        String sql = "INSERT INTO purchase (customer_id, total) VALUES (?, ?)";
        try (PreparedStatement insert = connection.prepareStatement(sql, new String[] {"id"})) {
            // The driver switches to a named statement and binary values after five executions.
            for (int i = 0; i < 8; i++) {
                insert.setInt(1, 2);
                insert.setBigDecimal(2, new BigDecimal("1.25"));
                insert.executeUpdate();
                ResultSet keys = insert.getGeneratedKeys();
                keys.next();
                System.out.println("generated a key above 40: " + (keys.getLong(1) > 40));
            }
        }
        connection.commit();
        String total = "SELECT sum(total) FROM purchase WHERE customer_id = 2";
        print("total", connection.createStatement().executeQuery(total));
    }

    private static void print(String title, ResultSet rows) throws SQLException {
        ResultSetMetaData meta = rows.getMetaData();
        while (rows.next()) {
            StringBuilder line = new StringBuilder(title + ":");
            for (int i = 1; i <= meta.getColumnCount(); i++) {
                String name = meta.getColumnLabel(i).toUpperCase();
                if (!VARYING.contains(name)) {
                    line.append(' ').append(name).append('=').append(rows.getString(i));
                }
            }
            System.out.println(line);
        }
    }
}
