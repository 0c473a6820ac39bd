// The Node client of run.py.
import { readFileSync, writeFileSync } from 'node:fs';

const headers = { Authorization: `Bearer ${process.env.AYDER_TOKEN}` };
for (const line of readFileSync(0, 'utf8').trim().split('\n')) {
  const [method, url, file] = line.split(' ');
  const answer = await fetch(url, { method, headers, body: method === 'POST' ? readFileSync(file) : undefined });
  const text = await answer.text();
  if (answer.status !== 200) throw new Error(`${url}: ${answer.status} ${text}`);
  if (method === 'GET') writeFileSync(file, text);
}
