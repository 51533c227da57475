import java.sql.*;
import java.util.*;

/** Does what DBeaver does with a database, and prints what it sees. Arguments: a token and URLs. */
public class Browse {
  public static void main(String[] args) throws Exception {
    for (int i = 1; i < args.length; i++) browse("jdbc:dbeaver:libsql:" + args[i], args[0]);
    try (Connection db = DriverManager.getConnection("jdbc:dbeaver:libsql:" + args[1], "", "a.b.c")) {
      db.createStatement().executeQuery("SELECT 1");
    } catch (SQLException refused) {
      System.out.println("refused: " + refused.getMessage());
    }
    System.exit(0);
  }

  static void browse(String url, String token) throws SQLException {
    try (Connection db = DriverManager.getConnection(url, "", token)) {
      Statement statement = db.createStatement();
      statement.execute("DROP TABLE IF EXISTS notes");
      statement.execute("CREATE TABLE notes (id INT, text TEXT UNIQUE, size REAL, PRIMARY KEY (id))");
      PreparedStatement insert = db.prepareStatement("INSERT INTO notes VALUES (?, ?, ?)");
      insert.setLong(1, 9007199254740993L);
      insert.setString(2, "one");
      insert.setDouble(3, 2.0);
      insert.execute();
      System.out.println("inserted: " + insert.getUpdateCount());
      print("rows", statement.executeQuery("SELECT * FROM notes"), "id", "text", "size");
      DatabaseMetaData about = db.getMetaData();
      System.out.println("version: " + about.getDatabaseProductVersion().split(" ")[0]);
      print("tables", about.getTables(null, null, "notes", null), "TABLE_NAME");
      print("columns", about.getColumns(null, null, "notes", null), "COLUMN_NAME");
      print("key", about.getPrimaryKeys(null, null, "notes"), "COLUMN_NAME");
      try {
        statement.execute("INSERT INTO notes (text) VALUES ('one')");
      } catch (SQLException duplicate) {
        System.out.println("duplicate: " + duplicate.getMessage());
      }
    }
  }

  static void print(String label, ResultSet rows, String... columns) throws SQLException {
    List<Object> values = new ArrayList<>();
    while (rows.next()) for (String column : columns) values.add(rows.getObject(column));
    System.out.println(label + ": " + values);
  }
}
