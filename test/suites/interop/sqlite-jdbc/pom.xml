<?xml version="1.0" encoding="UTF-8"?>
<!-- The driver that test/suites/interop/compiled-drivers.test.ts runs under dqlited run. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dqlited</groupId>
  <artifactId>sqlite-jdbc-test</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.xerial</groupId>
      <artifactId>sqlite-jdbc</artifactId>
      <version>3.50.3.0</version>
    </dependency>
  </dependencies>
</project>
