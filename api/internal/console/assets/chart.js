// Small charts, drawn as SVG with attributes and classes only.

import { h, s } from './dom.js';
import { compact, dateTime, micros } from './format.js';

const kept = 60; // points of a sparkline

// Sparkline shows how a figure went lately. The figure itself stands beside it, so it is hidden from screen readers.
export class Sparkline {
  constructor() {
    this.values = [];
    this.line = s('polyline', { class: 'line', 'vector-effect': 'non-scaling-stroke' });
    this.area = s('polygon', { class: 'area' });
    this.node = s('svg', { class: 'spark', viewBox: '0 0 100 30', preserveAspectRatio: 'none', 'aria-hidden': 'true' }, this.area, this.line);
  }

  add(value) {
    this.draw([...this.values, value].slice(-kept));
  }

  draw(values) {
    this.values = values;
    if (values.length < 2) return;
    const top = Math.max(...values) || 1;
    const points = values.map((v, i) => `${(100 * i / (values.length - 1)).toFixed(2)},${(28 - 25 * v / top).toFixed(2)}`).join(' ');
    this.line.setAttribute('points', points);
    this.area.setAttribute('points', `0,30 ${points} 100,30`);
  }
}

export const seriesMax = 5; // lines that can be told apart

// legend names the lines of a chart, in their order.
export function legend(names) {
  return h('ul', { class: 'legend', 'aria-hidden': 'true' },
    names.map((name, i) => h('li', {}, s('svg', { width: 26, height: 8 }, s('line', { class: `line s${i}`, x1: 1, x2: 25, y1: 4, y2: 4 })), name)));
}

// TimeChart draws series of {name, points: [[ms, value], …]} over time, as wide as its place is.
export class TimeChart {
  constructor(signal, height) {
    this.height = height;
    this.series = [];
    this.node = h('div', { class: 'figure' });
    this.node.style.minHeight = `${height}px`;
    let width;
    const resized = new ResizeObserver(() => width !== this.node.clientWidth && requestAnimationFrame(() => {
      width = this.node.clientWidth;
      this.draw(this.series, this.label);
    }));
    resized.observe(this.node);
    signal.addEventListener('abort', () => resized.disconnect());
  }

  draw(series, label) {
    Object.assign(this, { series, label });
    const width = this.node.clientWidth;
    if (!width || !series.some((line) => line.points.length)) return this.node.replaceChildren();
    this.node.replaceChildren(series.length > 1 ? legend(series.map((line) => line.name)) : '', timePlot(width, this.height, series, label));
  }
}

const timeSteps = [1, 5, 15, 30, 60, 300, 900, 1800, 3600, 10800, 21600, 43200, 86400].map((seconds) => seconds * 1000);

// roundStep is 1, 2 or 5 times a power of ten, and at least so large.
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].find((n) => n * power >= least) * power;
}

// timeTicks are round times, as [ms, name], that have room on an axis.
function timeTicks(first, last, width) {
  const apart = (last - first) / Math.max(2, width / 120), zone = new Date(first).getTimezoneOffset() * 6e4;
  const every = timeSteps.find((ms) => ms >= apart) ?? roundStep(apart / 864e5) * 864e5;
  const [from, to] = every >= 864e5 ? [0, 10] : last - first > 864e5 ? [5, 16] : [11, every < 6e4 ? 19 : 16];
  const ticks = [];
  for (let ms = Math.ceil((first - zone) / every) * every + zone; ms <= last; ms += every) ticks.push([ms, dateTime(ms).slice(from, to)]);
  return ticks;
}

function timePlot(width, height, series, label) {
  const all = series.flatMap((line) => line.points);
  const range = (i, start) => all.reduce(([low, high], p) => [Math.min(low, p[i]), Math.max(high, p[i])], start);
  const [least, most] = range(1, [0, 0]), [earliest, last] = range(0, [Infinity, -Infinity]);
  const first = earliest < last ? earliest : last - 10000;
  const step = Math.max(all.every(([, v]) => Number.isInteger(v)) ? 1 : 0, roundStep((most - least || 1) / 4));
  const low = Math.floor(least / step), high = Math.max(Math.ceil(most / step), low + 1);
  const x = (ms) => margin.left + (width - margin.left - margin.right) * (ms - first) / (last - first);
  const y = (v) => height - margin.bottom - (height - margin.top - margin.bottom) * (v / step - low) / (high - low);
  const node = s('svg', { class: 'plot', width, height, viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': label });
  for (let i = low; i <= high; i++) {
    node.append(s('line', { class: 'grid', x1: margin.left, x2: width - margin.right, y1: y(i * step), y2: y(i * step) }),
      s('text', { class: 'tick', x: margin.left - 8, y: y(i * step) + 4, 'text-anchor': 'end' }, compact(i * step)));
  }
  for (const [ms, name] of timeTicks(first, last, width).filter(([ms]) => x(ms) < width - 34)) {
    node.append(s('text', { class: 'tick', x: x(ms), y: height - margin.bottom + 20, 'text-anchor': 'middle' }, name));
  }
  series.forEach(({ points }, i) => {
    const places = points.map(([ms, v]) => `${x(ms).toFixed(1)},${y(v).toFixed(1)}`).join(' ');
    if (series.length === 1) node.append(s('polygon', { class: 'area', points: `${x(points[0][0])},${y(0)} ${places} ${x(last)},${y(0)}` }));
    node.append(s('polyline', { class: `line s${i}`, points: places }));
    if (points.length) node.append(s('circle', { class: `point s${i}`, cx: x(points.at(-1)[0]), cy: y(points.at(-1)[1]), r: 3 }));
  });
  return node;
}

const lane = { height: 68, gap: 6, name: 17, barLeast: 5, barMost: 38 };

// lanePlot draws lanes of {name, note, points: [[ms, value], …]} over time, each point as a bar on a logarithmic scale
// that begins at low. Names tell the lanes apart, so it needs no colours. All bars of a lane are one element.
export function lanePlot({ width, first, last, low, lanes, label }) {
  const high = Math.max(low * 10, ...lanes.flatMap(({ points }) => points.map(([, v]) => v)));
  const bottom = lanes.length * lane.height, height = bottom + 22;
  const x = (ms) => 8 + (width - 16) * (ms - first) / (last - first);
  const tall = (v) => lane.barLeast + (lane.barMost - lane.barLeast) * Math.log(Math.max(1, v / low)) / Math.log(high / low);
  const node = s('svg', { class: 'plot lanes', width, height, viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': label },
    lanes.map((_, i) => s('rect', { class: 'lane', y: i * lane.height + lane.gap, width, height: lane.height - lane.gap, rx: 4 })));
  for (const [ms, name] of timeTicks(first, last, width).filter(([ms, name]) => Math.min(x(ms), width - x(ms)) > name.length * 4)) {
    node.append(s('line', { class: 'grid', x1: x(ms), x2: x(ms), y1: lane.gap, y2: bottom + 4 }),
      s('text', { class: 'tick', x: x(ms), y: bottom + 18, 'text-anchor': 'middle' }, name));
  }
  lanes.forEach(({ name, note, points }, i) => {
    const top = i * lane.height + lane.gap, base = (i + 1) * lane.height;
    node.append(s('text', { class: 'tick note', x: 8, y: top + lane.name }, s('tspan', { class: 'name' }, name), ` ${note}`),
      s('path', { class: 'bars', d: points.map(([ms, v]) => `M${x(ms).toFixed(1)} ${base}v-${tall(v).toFixed(1)}`).join('') }));
  });
  return node;
}

const margin = { left: 58, right: 14, top: 12, bottom: 34 };

// latencyPlot draws series of [[ms, µs], …] over time, on a logarithmic scale. A line has a gap where its point is null.
export function latencyPlot({ width, height, first, last, series, label }) {
  const powers = series.flat().filter(Boolean).map(([, us]) => Math.log10(Math.max(1, us)));
  const low = Math.floor(Math.min(...powers)), high = Math.max(low + 1, Math.ceil(Math.max(...powers)));
  const x = (ms) => margin.left + (width - margin.left - margin.right) * (ms - first) / Math.max(1, last - first);
  const y = (power) => height - margin.bottom - (height - margin.top - margin.bottom) * (power - low) / (high - low);
  const node = s('svg', { class: 'plot', width, height, viewBox: `0 0 ${width} ${height}`, role: 'img', 'aria-label': label });
  for (let power = low; power <= high; power++) {
    node.append(s('line', { class: 'grid', x1: margin.left, x2: width - margin.right, y1: y(power), y2: y(power) }),
      s('text', { class: 'tick', x: margin.left - 8, y: y(power) + 4, 'text-anchor': 'end' }, micros(10 ** power)));
  }
  for (const [ms, name] of timeTicks(first, last, width).filter(([ms]) => x(ms) < width - 34)) {
    node.append(s('text', { class: 'tick', x: x(ms), y: height - margin.bottom + 20, 'text-anchor': 'middle' }, name));
  }
  series.forEach((points, style) => {
    const places = points.map((p) => p && [x(p[0]).toFixed(1), y(Math.log10(Math.max(1, p[1]))).toFixed(1)]);
    node.append(s('path', { class: `line s${style}`, d: places.map((p, i) => (p ? `${places[i - 1] ? 'L' : 'M'}${p.join(' ')}` : '')).join('') }),
      ...places.filter((p, i) => p && !places[i - 1] && !places[i + 1]).map(([cx, cy]) => s('circle', { class: `point s${style}`, cx, cy, r: 3 })));
  });
  return node;
}
