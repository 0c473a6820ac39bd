// Package kafka tests the Kafka front end with Kafka's own clients and tools, and against Kafka itself.
//
//	tools/kafka/install.sh    # once: what pip, npm and Maven have goes to bin/kafka
//	go test -C tools/kafka -parallel 16 .
//
// A test whose client is not installed skips itself. AYDER_TEST_LONG=1 makes the fail-over tests take a million
// records each, and runs Debezium, which needs PostgreSQL.
//
// Every client has a driver, in the directory drivers or in goclients_test.go, with two commands:
//
//	basics ADDR TOPIC TIME_MS    does what clients_test.go describes, and prints what it has read
//	member ADDR TOPIC GROUP      reads as a member of a group until it is killed, and prints each value
//
// Java, librdkafka, franz-go and Sarama also have the command write, which only writes the records of basics.
//
// The clients that know the newer protocol of groups have a second driver, which members_test.go describes. They are
// Java, librdkafka and franz-go, and run while leaders are killed and cut off.
//
// oauth_test.go has Java, librdkafka and HTTP clients log in with the JWTs of a real OpenID provider.
//
// These were tried by hand, and have no test: Spark 4.1 Structured Streaming and Flink 2.2 as source and sink, Spring
// Kafka 4.2 with a template and a listener, Quix Streams 3.28, FastStream 0.7, rsyslog, and the OpenTelemetry
// Collector's exporter and receiver.
package kafka
