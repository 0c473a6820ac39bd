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

-- Who sells items of category 10 in three states. A join needs an interval, so this one has the longest.
CREATE PIPELINE q3 INTO q3 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT p.person.name, p.person.city, p.person.state, a.auction.id
FROM nexmark a JOIN nexmark p
  ON a.auction.seller = p.person.id
  AND p._time BETWEEN a._time - INTERVAL '36500 days' AND a._time + INTERVAL '36500 days'
WHERE a.event_type = 1 AND p.event_type = 0 AND a.auction.category = 10 AND p.person.state IN ('OR', 'ID', 'CA');

-- The average price at which each category's auctions have closed. An auction lasts up to a second, and the window
-- waits for its last bid.
CREATE PIPELINE q4 INTO q4 WITH (allowed_lateness = INTERVAL '4 seconds') AS
WITH sold AS (
  SELECT a.auction.category, max(b.bid.price) AS price
  FROM nexmark a JOIN nexmark b
    ON a.auction.id = b.bid.auction AND b.bid.dateTime BETWEEN a.auction.dateTime AND a.auction.expires
    AND b._time BETWEEN a._time AND a._time + INTERVAL '1 second'
  WHERE a.event_type = 1 AND b.event_type = 2
  GROUP BY a.auction.id, a.auction.category, TUMBLE(a._time, INTERVAL '1 second')
)
SELECT category, sum(price) // count(*) AS avg_price
FROM sold
GROUP BY category;

-- Every two seconds, the auctions with the most bids in the last ten.
CREATE PIPELINE q5 INTO q5 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT bid.auction, count(*) AS num, window_start AS starttime
FROM nexmark
WHERE event_type = 2
GROUP BY bid.auction, HOP(bid.dateTime, INTERVAL '2 seconds', INTERVAL '10 seconds')
ORDER BY num DESC
LIMIT 1 WITH TIES;

-- The average price of each seller's last ten closed auctions.
CREATE PIPELINE q6 INTO q6 WITH (allowed_lateness = INTERVAL '4 seconds') AS
WITH sold AS (
  SELECT a.auction.id, a.auction.seller, a.auction.expires, max(b.bid.price) AS price
  FROM nexmark a JOIN nexmark b
    ON a.auction.id = b.bid.auction AND b.bid.dateTime BETWEEN a.auction.dateTime AND a.auction.expires
    AND b._time BETWEEN a._time AND a._time + INTERVAL '1 second'
  WHERE a.event_type = 1 AND b.event_type = 2
  GROUP BY 1, 2, 3, TUMBLE(a._time, INTERVAL '1 second')
)
SELECT seller, floor(list_avg(list(price ORDER BY expires DESC, id DESC)[1:10])) AS avg_price
FROM sold
GROUP BY seller;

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

-- Each closed auction with its winning bid. Of equal bids, arg_min takes the first.
CREATE PIPELINE q9 INTO q9 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT a.auction.id, a.auction.id AS auction, max(b.bid.price) AS price,
  arg_min(a.auction.itemName, -b.bid.price) AS itemName,
  arg_min(a.auction.description, -b.bid.price) AS description,
  arg_min(a.auction.initialBid, -b.bid.price) AS initialBid,
  arg_min(a.auction.reserve, -b.bid.price) AS reserve,
  arg_min(a.auction.dateTime, -b.bid.price) AS dateTime,
  arg_min(a.auction.expires, -b.bid.price) AS expires,
  arg_min(a.auction.seller, -b.bid.price) AS seller,
  arg_min(a.auction.category, -b.bid.price) AS category,
  arg_min(a.auction.extra, -b.bid.price) AS extra,
  arg_min(b.bid.bidder, -b.bid.price) AS bidder,
  arg_min(b.bid.dateTime, -b.bid.price) AS bid_dateTime,
  arg_min(b.bid.extra, -b.bid.price) AS bid_extra
FROM nexmark a JOIN nexmark b
  ON a.auction.id = b.bid.auction AND b.bid.dateTime BETWEEN a.auction.dateTime AND a.auction.expires
  AND b._time BETWEEN a._time AND a._time + INTERVAL '1 second'
WHERE a.event_type = 1 AND b.event_type = 2
GROUP BY a.auction.id, TUMBLE(a._time, INTERVAL '1 second');

-- Every bid, with the day and the minute by which a log would file it.
CREATE PIPELINE q10 INTO q10 AS
SELECT bid.auction, bid.bidder, bid.price, bid.dateTime, bid.extra,
  strftime(bid.dateTime, '%Y-%m-%d') AS dt, strftime(bid.dateTime, '%H:%M') AS hm
FROM nexmark
WHERE event_type = 2;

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

-- How many bids, bidders and auctions each day has, in all and in three ranges of price.
CREATE PIPELINE q15 INTO q15 AS
SELECT strftime(bid.dateTime, '%Y-%m-%d') AS day,
  count(*) AS total_bids,
  count(*) FILTER (WHERE bid.price < 10000) AS rank1_bids,
  count(*) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_bids,
  count(*) FILTER (WHERE bid.price >= 1000000) AS rank3_bids,
  count(DISTINCT bid.bidder) AS total_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price < 10000) AS rank1_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price >= 1000000) AS rank3_bidders,
  count(DISTINCT bid.auction) AS total_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price < 10000) AS rank1_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price >= 1000000) AS rank3_auctions
FROM nexmark
WHERE event_type = 2
GROUP BY 1;

-- The same for each channel.
CREATE PIPELINE q16 INTO q16 AS
SELECT bid.channel, strftime(bid.dateTime, '%Y-%m-%d') AS day, max(strftime(bid.dateTime, '%H:%M')) AS minute,
  count(*) AS total_bids,
  count(*) FILTER (WHERE bid.price < 10000) AS rank1_bids,
  count(*) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_bids,
  count(*) FILTER (WHERE bid.price >= 1000000) AS rank3_bids,
  count(DISTINCT bid.bidder) AS total_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price < 10000) AS rank1_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_bidders,
  count(DISTINCT bid.bidder) FILTER (WHERE bid.price >= 1000000) AS rank3_bidders,
  count(DISTINCT bid.auction) AS total_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price < 10000) AS rank1_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_auctions,
  count(DISTINCT bid.auction) FILTER (WHERE bid.price >= 1000000) AS rank3_auctions
FROM nexmark
WHERE event_type = 2
GROUP BY 1, 2;

-- The bids and prices of each auction and day.
CREATE PIPELINE q17 INTO q17 AS
SELECT bid.auction, strftime(bid.dateTime, '%Y-%m-%d') AS day,
  count(*) AS total_bids,
  count(*) FILTER (WHERE bid.price < 10000) AS rank1_bids,
  count(*) FILTER (WHERE bid.price >= 10000 AND bid.price < 1000000) AS rank2_bids,
  count(*) FILTER (WHERE bid.price >= 1000000) AS rank3_bids,
  min(bid.price) AS min_price, max(bid.price) AS max_price, sum(bid.price) // count(*) AS avg_price,
  sum(bid.price) AS sum_price
FROM nexmark
WHERE event_type = 2
GROUP BY 1, 2;

-- The last bid of each bidder for each auction.
CREATE PIPELINE q18 INTO q18 AS
SELECT bid.auction, bid.bidder,
  arg_max(bid.price, bid.dateTime) AS price, arg_max(bid.channel, bid.dateTime) AS channel,
  arg_max(bid.url, bid.dateTime) AS url, max(bid.dateTime) AS dateTime, arg_max(bid.extra, bid.dateTime) AS extra
FROM nexmark
WHERE event_type = 2
GROUP BY bid.bidder, bid.auction;

-- The ten highest bids of each auction.
CREATE PIPELINE q19 INTO q19 AS
SELECT bid.auction, list(bid ORDER BY bid.price DESC)[1:10] AS top
FROM nexmark
WHERE event_type = 2
GROUP BY bid.auction;

-- The bids for the auctions of category 10, each with its auction. The interval is as in q3.
CREATE PIPELINE q20 INTO q20 WITH (allowed_lateness = INTERVAL '4 seconds') AS
SELECT b.bid.auction, b.bid.bidder, b.bid.price, b.bid.channel, b.bid.url,
  b.bid.dateTime AS bid_dateTime, b.bid.extra AS bid_extra,
  a.auction.itemName, a.auction.description, a.auction.initialBid, a.auction.reserve,
  a.auction.dateTime, a.auction.expires, a.auction.seller, a.auction.category, a.auction.extra
FROM nexmark b JOIN nexmark a
  ON b.bid.auction = a.auction.id
  AND a._time BETWEEN b._time - INTERVAL '36500 days' AND b._time + INTERVAL '36500 days'
WHERE b.event_type = 2 AND a.event_type = 1 AND a.auction.category = 10;

-- The bids whose channel has an id.
CREATE PIPELINE q21 INTO q21 AS
SELECT bid.auction, bid.bidder, bid.price, bid.channel,
  CASE
    WHEN lower(bid.channel) = 'apple' THEN '0'
    WHEN lower(bid.channel) = 'google' THEN '1'
    WHEN lower(bid.channel) = 'facebook' THEN '2'
    WHEN lower(bid.channel) = 'baidu' THEN '3'
    ELSE regexp_extract(bid.url, '(&|^)channel_id=([^&]*)', 2)
  END AS channel_id
FROM nexmark
WHERE event_type = 2 AND (regexp_matches(bid.url, '(&|^)channel_id=([^&]*)')
  OR lower(bid.channel) IN ('apple', 'google', 'facebook', 'baidu'));

-- Every bid, with the first three folders of its URL.
CREATE PIPELINE q22 INTO q22 AS
SELECT bid.auction, bid.bidder, bid.price, bid.channel,
  split_part(bid.url, '/', 4) AS dir1, split_part(bid.url, '/', 5) AS dir2, split_part(bid.url, '/', 6) AS dir3
FROM nexmark
WHERE event_type = 2;
