-- Statements with which the server was tuned. statements.go describes the form of this file.

-- count: `count(*)`, which needs no field
SELECT count(*) AS n FROM clicks;

-- sum: a sum in five groups
SELECT kind, count(*) AS n, sum(price) AS total FROM clicks GROUP BY kind;

-- filter: a few rows with nested fields
SELECT id, visitor.city, page.title, price FROM clicks
WHERE price > 295 AND visitor.country IN ('DE', 'FR') AND kind <> 'view' AND page.referrer IS NOT NULL;

-- rows: 67,000 rows of the result
SELECT id, ts, visitor.uid, page.url, price * quantity AS total FROM clicks WHERE kind = 'buy';

-- doubles: averages and products of doubles
SELECT visitor.country, avg(score) AS mean, sum(score * price) AS weighted, avg(score * score) AS square
FROM clicks GROUP BY 1;

-- median: exact percentiles of doubles and integers
SELECT kind, median(score) AS middle, quantile_cont(ms, 0.99) AS p99 FROM clicks GROUP BY kind;

-- quantile: an estimated percentile
SELECT visitor.country, approx_quantile(score, 0.95) AS p95 FROM clicks GROUP BY 1;

-- variance: standard deviations
SELECT kind, stddev(score) AS of_score, var_pop(price) AS of_price FROM clicks GROUP BY kind;

-- math: logarithms, roots and rounding
SELECT floor(ln(1 + ms)) AS magnitude, avg(sqrt(score)) AS root, max(round(score * 100, 1)) AS most,
  sum(pow(quantity, 2)) AS squares
FROM clicks GROUP BY 1;

-- top: the top ten by a double
SELECT id, page.url, score FROM clicks ORDER BY score DESC LIMIT 10;

-- distinct: `count(DISTINCT)` in ten groups
SELECT visitor.country, count(DISTINCT visitor.uid) AS users, count(DISTINCT product) AS seen FROM clicks GROUP BY 1;

-- users: the top of 190,000 groups
SELECT visitor.uid, count(*) AS n, sum(ms) AS waited FROM clicks GROUP BY 1 ORDER BY waited DESC, 1 LIMIT 20;

-- ids: 600,000 groups, to find duplicates
SELECT count(*) AS n, max(copies) AS most FROM (SELECT id, session, count(*) AS copies FROM clicks GROUP BY id, session);

-- like: `LIKE` on lower-cased text, and `ILIKE`
SELECT count(*) AS n FROM clicks WHERE lower(page.title) LIKE '%café%' OR agent ILIKE '%iphone%';

-- regexp: a regular expression as a filter, and one that extracts
SELECT regexp_extract(page.url, 'utm_source=([a-z]+)', 1) AS source, count(*) AS n FROM clicks
WHERE regexp_matches(agent, '(Chrome|Firefox)/1[12][0-9]') GROUP BY 1;

-- replace: `regexp_replace`
SELECT regexp_replace(page.url, '[0-9]+', 'N', 'g') AS route, avg(ms) AS mean FROM clicks GROUP BY 1;

-- split: `split_part` and other functions of text
SELECT split_part(page.url, '/', 4) AS section, upper(left(agent, 3)) || '-' || visitor.country AS client,
  max(length(page.title)) AS longest
FROM clicks GROUP BY 1, 2;

-- hours: `date_trunc` of times in text
SELECT date_trunc('hour', ts) AS hour, count(*) AS n, max(ms) AS slowest FROM clicks GROUP BY 1;

-- zone: parts of local times, in a range of times
SELECT dayname(ts::TIMESTAMPTZ AT TIME ZONE 'America/New_York') AS weekday,
  hour(ts::TIMESTAMPTZ AT TIME ZONE 'America/New_York') AS hour, count(*) AS n
FROM clicks WHERE ts >= TIMESTAMP '2026-05-28 21:00' GROUP BY 1, 2;

-- case: `CASE`, `FILTER` and casts
SELECT CASE WHEN ms < 50 THEN 'fast' WHEN ms < 300 THEN 'fair' ELSE 'slow' END AS speed,
  count(*) FILTER (WHERE visitor.premium) AS paying, count_if(coalesce(page.referrer, '') = '') AS direct,
  sum(CAST(substr(visitor.uid, 3) AS BIGINT) % 10) AS digits
FROM clicks GROUP BY 1;

-- latest: `arg_max`, `min` and `max` in 20,000 groups
SELECT product, arg_max(visitor.uid, ts) AS last_user, min(ts) AS since, max(score) AS best FROM clicks
GROUP BY product HAVING count(*) > 150;

-- json: JSON in text
SELECT props->>'ab' AS variant, avg((props->>'pos')::INTEGER) AS position FROM clicks GROUP BY 1;

-- unnest: `UNNEST` of an array
SELECT tag, count(*) AS n, sum(quantity) AS pieces FROM clicks, unnest(tags) AS t(tag) GROUP BY tag;

-- tumble: windows of five minutes
SELECT window_start, kind, count(*) AS n FROM clicks GROUP BY TUMBLE(ts, INTERVAL '5 minutes'), kind;
-- DuckDB:
SELECT time_bucket(INTERVAL '5 minutes', ts) AS window_start, kind, count(*) AS n FROM clicks GROUP BY 1, 2;

-- with: `WITH`, and a rank over groups
WITH sales AS (
  SELECT visitor.country AS country, product, sum(quantity) AS pieces FROM clicks
  WHERE kind IN ('cart', 'buy') GROUP BY 1, 2
)
SELECT country, product, pieces FROM sales QUALIFY rank() OVER (PARTITION BY country ORDER BY pieces DESC) <= 3;

-- lag: `lag()` over all rows
SELECT previous, kind, count(*) AS n
FROM (SELECT kind, lag(kind) OVER (PARTITION BY visitor.uid ORDER BY ts) AS previous FROM clicks) GROUP BY 1, 2;

-- lookup: a lookup in a table
SELECT p.brand, sum(c.quantity * p.cost) AS spent FROM clicks c JOIN TABLE products p ON p._key = c.product GROUP BY 1;
-- DuckDB:
SELECT p.brand, sum(c.quantity * p.cost) AS spent FROM clicks c JOIN products p ON p.sku = c.product GROUP BY 1;

-- join: a join within ten minutes
SELECT p.method, c.kind, count(*) AS n, sum(p.amount) AS total
FROM clicks c JOIN payments p ON p.click = c.id AND p.paid BETWEEN c.ts AND c.ts + INTERVAL '10 minutes' GROUP BY 1, 2;

-- small: a grouping of the small topic
SELECT visitor.city, count(*) AS n, avg(price) AS mean FROM few_clicks GROUP BY 1;
