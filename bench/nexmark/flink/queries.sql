-- The same queries in Flink SQL, as views. Runner.java fills in the ${names}, and inserts a view into a sink.

CREATE TABLE events (
  event_type INT,
  person ROW<id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING,
    `dateTime` TIMESTAMP(3), extra STRING>,
  auction ROW<id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT,
    `dateTime` TIMESTAMP(3), expires TIMESTAMP(3), seller BIGINT, category BIGINT, extra STRING>,
  bid ROW<auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, `dateTime` TIMESTAMP(3),
    extra STRING>,
  `dateTime` AS CASE event_type WHEN 2 THEN bid.`dateTime` WHEN 1 THEN auction.`dateTime` ELSE person.`dateTime` END,
  WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '4' SECOND
) WITH (
  'connector' = 'kafka', 'topic' = 'nexmark', 'format' = 'json', 'properties.bootstrap.servers' = '${kafka}',
  'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'
);

CREATE TABLE arrivals (
  arrival TIMESTAMP(3) METADATA FROM 'timestamp',
  WATERMARK FOR arrival AS arrival
) LIKE events (EXCLUDING GENERATED EXCLUDING WATERMARKS);

CREATE TABLE labels (id BIGINT, label STRING)
WITH ('connector.type' = 'filesystem', 'connector.path' = 'file://${labels}', 'format.type' = 'csv');

CREATE VIEW bids AS SELECT bid.auction, bid.bidder, bid.price, `dateTime`, bid.extra FROM events WHERE event_type = 2;
CREATE VIEW people AS SELECT person.id, person.name, `dateTime` FROM events WHERE event_type = 0;
CREATE VIEW auctions AS SELECT auction.seller, `dateTime` FROM events WHERE event_type = 1;
CREATE VIEW arrived_bids AS SELECT bid.bidder, arrival FROM arrivals WHERE event_type = 2;

CREATE VIEW q0 AS SELECT * FROM bids;

CREATE VIEW q1 AS SELECT auction, bidder, 0.908 * price AS price, `dateTime`, extra FROM bids;

CREATE VIEW q2 AS SELECT auction, price FROM bids WHERE MOD(auction, 123) = 0;

CREATE VIEW q5 AS
WITH counts AS (
  SELECT auction, count(*) AS num, window_start, window_end
  FROM TABLE(HOP(TABLE bids, DESCRIPTOR(`dateTime`), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
  GROUP BY auction, window_start, window_end
)
SELECT c.auction, c.num, c.window_start AS starttime
FROM counts c
JOIN (SELECT max(num) AS num, window_start, window_end FROM counts GROUP BY window_start, window_end) m
  ON c.window_start = m.window_start AND c.window_end = m.window_end AND c.num >= m.num;

-- A window join, which takes Flink less time and memory than the regular join of its NEXMark suite.
CREATE VIEW q7 AS
WITH windowed AS (SELECT * FROM TABLE(TUMBLE(TABLE bids, DESCRIPTOR(`dateTime`), INTERVAL '10' SECOND)))
SELECT b.auction, b.bidder, b.price, b.`dateTime`, b.extra
FROM windowed b
JOIN (SELECT max(price) AS price, window_start, window_end FROM windowed GROUP BY window_start, window_end) m
  ON b.window_start = m.window_start AND b.window_end = m.window_end AND b.price >= m.price;

CREATE VIEW q8 AS
SELECT p.id, p.name, p.window_start AS starttime
FROM (
  SELECT id, name, window_start, window_end
  FROM TABLE(TUMBLE(TABLE people, DESCRIPTOR(`dateTime`), INTERVAL '10' SECOND))
  GROUP BY id, name, window_start, window_end
) p JOIN (
  SELECT seller, window_start, window_end
  FROM TABLE(TUMBLE(TABLE auctions, DESCRIPTOR(`dateTime`), INTERVAL '10' SECOND))
  GROUP BY seller, window_start, window_end
) a ON p.id = a.seller AND p.window_start = a.window_start AND p.window_end = a.window_end;

CREATE VIEW q11 AS
SELECT bidder, count(*) AS bid_count, SESSION_START(`dateTime`, INTERVAL '10' SECOND) AS starttime,
  SESSION_END(`dateTime`, INTERVAL '10' SECOND) AS endtime
FROM bids
GROUP BY bidder, SESSION(`dateTime`, INTERVAL '10' SECOND);

-- By the message's timestamp. Rows by PROCTIME() could not be checked, and a bounded job never writes the last ones.
CREATE VIEW q12 AS
SELECT bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM TABLE(TUMBLE(TABLE arrived_bids, DESCRIPTOR(arrival), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end;

CREATE VIEW q13 AS
SELECT b.auction, b.bidder, b.price, b.`dateTime`, l.label
FROM (SELECT *, PROCTIME() AS seen FROM bids) b
JOIN labels FOR SYSTEM_TIME AS OF b.seen AS l ON l.id = MOD(b.auction, 10000);

CREATE VIEW q14 AS
SELECT auction, bidder, 0.908 * price AS price,
  CASE
    WHEN HOUR(`dateTime`) BETWEEN 8 AND 18 THEN 'dayTime'
    WHEN HOUR(`dateTime`) NOT BETWEEN 7 AND 19 THEN 'nightTime'
    ELSE 'otherTime'
  END AS bidTimeType,
  `dateTime`, extra, count_c(extra) AS c_counts
FROM bids
WHERE 0.908 * price > 1000000 AND 0.908 * price < 50000000;
