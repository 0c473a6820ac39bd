<!-- Names one artifact. install.sh has Maven copy its jars. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ayder</groupId>
  <artifactId>kafka-driver</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <!-- The logger stands first, so that its slf4j-api is taken. -->
    <dependency>
      <groupId>org.slf4j</groupId>
      <artifactId>slf4j-simple</artifactId>
      <version>2.0.20</version>
    </dependency>
    <dependency>
      <groupId>${group}</groupId>
      <artifactId>${artifact}</artifactId>
      <version>${release}</version>
    </dependency>
  </dependencies>
</project>
