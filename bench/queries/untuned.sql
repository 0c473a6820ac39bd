-- Statements that were written after tuning. Move one to tuned.sql if the server is changed for it.

-- funnel: conditional counts and a share, by day
SELECT date(ts) AS day, count(*) FILTER (WHERE kind = 'cart') AS carts,
  sum(CASE WHEN kind = 'buy' THEN price * quantity ELSE 0 END) / count(*) AS per_click
FROM clicks GROUP BY 1;

-- search: rows by `contains`, `starts_with` and `BETWEEN`
SELECT id, session, trim(replace(page.title, 'Lamp', '')) AS rest FROM clicks
WHERE contains(page.url, 'example/garden') AND starts_with(page.title, 'Große') AND ms BETWEEN 100 AND 200;

-- pairs: `SELECT DISTINCT`
SELECT DISTINCT visitor.city, agent FROM clicks;

-- arrays: functions of arrays
SELECT len(tags) AS size, tags[1] AS head, count(*) AS n, bool_or(list_contains(tags, 'vip')) AS has_vip FROM clicks
GROUP BY 1, 2;

-- lists: `list` and `string_agg` with an order
SELECT product, list(quantity ORDER BY id) AS amounts, string_agg(visitor.country, ',' ORDER BY id) AS countries
FROM clicks WHERE kind = 'buy' AND product < 500 GROUP BY product;

-- format: `strftime`, `date_diff` and `epoch_ms`
SELECT strftime(ts, '%Y-%m-%d %H') AS hour, max(date_diff('minute', TIMESTAMP '2026-05-01', ts)) AS minutes,
  min(epoch_ms(ts) % 1000) AS least
FROM clicks GROUP BY 1;

-- days: windows of a local day
SELECT window_start, visitor.premium, avg(ms) AS mean FROM clicks
GROUP BY TUMBLE(ts, INTERVAL '1 day', 'Asia/Tokyo'), visitor.premium;
-- DuckDB:
SELECT time_bucket(INTERVAL '1 day', ts::TIMESTAMPTZ, 'Asia/Tokyo')::TIMESTAMP AS window_start, visitor.premium,
  avg(ms) AS mean
FROM clicks GROUP BY 1, 2;

-- hop: windows of an hour, one every quarter
SELECT window_start, count(*) AS n, max(price) AS dearest FROM clicks
GROUP BY HOP(ts, INTERVAL '15 minutes', INTERVAL '1 hour');
-- DuckDB:
WITH quarters AS (
  SELECT time_bucket(INTERVAL '15 minutes', ts) AS begins, count(*) AS n, max(price) AS dearest FROM clicks GROUP BY 1
)
SELECT begins - i * INTERVAL '15 minutes' AS window_start, sum(n) AS n, max(dearest) AS dearest
FROM quarters, range(4) AS r(i) GROUP BY 1;

-- union: `UNION ALL` of two topics
SELECT source, count(*) AS n, sum(worth) AS total
FROM (SELECT kind AS source, price AS worth FROM clicks WHERE visitor.premium
  UNION ALL SELECT method, amount FROM payments)
GROUP BY source;

-- first: the first click of each user, by `row_number()`
SELECT kind, count(*) AS n
FROM (SELECT kind FROM clicks QUALIFY row_number() OVER (PARTITION BY visitor.uid ORDER BY ts) = 1) GROUP BY kind;

-- running: a running sum over hourly groups
WITH hourly AS (SELECT time_bucket(INTERVAL '1 hour', ts) AS hour, sum(quantity) AS pieces FROM clicks GROUP BY 1)
SELECT hour, sum(pieces) OVER (ORDER BY hour) AS so_far FROM hourly;

-- outliers: a page of rows, sorted by a computed double
SELECT id, abs(score - 0.5) * ms AS weight FROM clicks WHERE NOT visitor.premium
ORDER BY weight DESC, id LIMIT 100 OFFSET 100;

-- domains: an anchored regular expression, with `nullif` and `concat`
SELECT concat(nullif(regexp_extract(page.referrer, '^https?://([^/]+)', 1), ''), ':', kind) AS origin,
  quantile_disc(ms, 0.5) AS middle
FROM clicks GROUP BY 1;

-- margins: a left lookup with a condition
SELECT p.category, count(*) AS n, avg(greatest(c.price - p.cost, 0)) AS margin
FROM clicks c LEFT JOIN TABLE products p ON p._key = c.product AND p.cost > 20 WHERE c.kind <> 'view' GROUP BY 1;
-- DuckDB:
SELECT p.category, count(*) AS n, avg(greatest(c.price - p.cost, 0)) AS margin
FROM clicks c LEFT JOIN products p ON p.sku = c.product AND p.cost > 20 WHERE c.kind <> 'view' GROUP BY 1;

-- newest: the last rows of the small topic
SELECT id, page.url, lpad(CAST(product AS VARCHAR), 6, '0') AS code FROM few_clicks ORDER BY ts DESC LIMIT 20;
