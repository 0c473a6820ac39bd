"""Produces each line of its input with librdkafka, which gets its JWTs itself. See ../oauth_test.go."""
import sys

from confluent_kafka import Producer

addr, topic, token_url = sys.argv[1:]
producer = Producer({
    "bootstrap.servers": addr,
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "sasl.oauthbearer.method": "oidc",
    "sasl.oauthbearer.client.id": "librdkafka",
    "sasl.oauthbearer.client.secret": "secret",
    "sasl.oauthbearer.token.endpoint.url": token_url,
    "enable.idempotence": True,
})
for line in sys.stdin:
    producer.produce(topic, line.strip())
    producer.poll(0)
sys.exit(producer.flush())
