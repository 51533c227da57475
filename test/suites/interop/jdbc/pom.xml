<?xml version="1.0" encoding="UTF-8"?>
<!-- The JDBC driver with which DBeaver opens libSQL databases, for test/suites/interop/jdbc.test.ts. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dqlited</groupId>
  <artifactId>jdbc-test</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>com.dbeaver.jdbc</groupId>
      <artifactId>com.dbeaver.jdbc.driver.libsql</artifactId>
      <version>1.0.6</version>
    </dependency>
  </dependencies>
</project>
