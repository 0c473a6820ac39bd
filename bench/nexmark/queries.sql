-- NEXMark's queries as Ayder's pipelines. The topic nexmark has persons (event_type 0), auctions (1) and bids (2).

-- Every bid.
CREATE PIPELINE q0 INTO q0 AS
SELECT bid.auction, bid.bidder, bid.price, bid.dateTime, bid.extra
FROM nexmark
WHERE event_type = 2;

-- Every bid, in euros.
CREATE PIPELINE q1 INTO q1 AS
SELECT bid.auction, bid.bidder, 0.908 * bid.price AS price, bid.dateTime, bid.extra
FROM nexmark
WHERE event_type = 2;

-- The bids for some auctions.
CREATE PIPELINE q2 INTO q2 AS
SELECT bid.auction, bid.price
FROM nexmark
WHERE event_type = 2 AND bid.auction % 123 = 0;

-- Every two seconds, the auctions with the most bids in the last ten.
CREATE PIPELINE q5 INTO q5 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT bid.auction, count(*) AS num, window_start AS starttime
FROM nexmark
WHERE event_type = 2
GROUP BY bid.auction, HOP(bid.dateTime, INTERVAL '2 seconds', INTERVAL '10 seconds')
ORDER BY num DESC
LIMIT 1 WITH TIES;

-- The highest bids of every ten seconds. Bids that agree in all five columns give one row.
CREATE PIPELINE q7 INTO q7 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT bid.auction, bid.bidder, bid.price, bid.dateTime, bid.extra
FROM nexmark
WHERE event_type = 2
GROUP BY 1, 2, 3, 4, 5, TUMBLE(bid.dateTime, INTERVAL '10 seconds')
ORDER BY bid.price DESC
LIMIT 1 WITH TIES;

-- People who register and open an auction in the same window of ten seconds.
CREATE PIPELINE q8 INTO q8 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT p.person.id, p.person.name, window_start AS starttime
FROM nexmark p JOIN nexmark a
  ON p.person.id = a.auction.seller
  AND a.auction.dateTime BETWEEN p.person.dateTime - INTERVAL '10 seconds' AND p.person.dateTime + INTERVAL '10 seconds'
WHERE p.event_type = 0 AND a.event_type = 1
  AND time_bucket(INTERVAL '10 seconds', p.person.dateTime) = time_bucket(INTERVAL '10 seconds', a.auction.dateTime)
GROUP BY p.person.id, p.person.name, TUMBLE(p.person.dateTime, INTERVAL '10 seconds');

-- How many bids each bidder makes before a pause of ten seconds.
CREATE PIPELINE q11 INTO q11 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT bid.bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM nexmark
WHERE event_type = 2
GROUP BY bid.bidder, SESSION(bid.dateTime, INTERVAL '10 seconds');

-- How many bids of each bidder arrive in ten seconds. The message's timestamp stands for processing time.
CREATE PIPELINE q12 INTO q12 AS
SELECT bid.bidder, count(*) AS bid_count, window_start AS starttime, window_end AS endtime
FROM nexmark
WHERE event_type = 2
GROUP BY bid.bidder, TUMBLE(_time, INTERVAL '10 seconds');

-- Every bid, with a label from a compacted topic.
CREATE PIPELINE q13 INTO q13 AS
SELECT bid.auction, bid.bidder, bid.price, bid.dateTime, l.label
FROM nexmark JOIN TABLE labels l ON l._key = bid.auction % 10000
WHERE event_type = 2;

-- Large bids, with the time of day and how often the letter c is in their text.
CREATE PIPELINE q14 INTO q14 AS
SELECT bid.auction, bid.bidder, 0.908 * bid.price AS price,
  CASE
    WHEN hour(bid.dateTime) BETWEEN 8 AND 18 THEN 'dayTime'
    WHEN hour(bid.dateTime) NOT BETWEEN 7 AND 19 THEN 'nightTime'
    ELSE 'otherTime'
  END AS bidTimeType,
  bid.dateTime, bid.extra, length(bid.extra) - length(replace(bid.extra, 'c', '')) AS c_counts
FROM nexmark
WHERE event_type = 2 AND 0.908 * bid.price > 1000000 AND 0.908 * bid.price < 50000000;
