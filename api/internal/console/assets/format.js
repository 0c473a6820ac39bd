// Numbers, times and bytes for people.

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat('en', { maximumSignificantDigits: 3, notation: 'compact' });
const exact = new Intl.NumberFormat('en', { maximumSignificantDigits: 3 });

export const count = (n) => whole.format(n);

export const countOrUnknown = (n) => (n === null ? 'unknown' : count(n));

// compact is a number in few characters.
export const compact = (n) => short.format(n);

// rate is a number per second.
export const rate = (n) => (n < 1000 ? exact.format(n) : short.format(n)) + '/s';

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

export function bytes(n) {
  let unit = 0;
  for (; n >= 1024 && unit < units.length - 1; unit++) n /= 1024;
  return `${unit ? exact.format(n) : whole.format(n)} ${units[unit]}`;
}

// uncompressed is for the sizes of messages, which the disk may hold in a fraction of that.
export const uncompressed = (n) => `${bytes(n)} before compression`;

// micros is a duration given in microseconds.
export function micros(us) {
  if (us < 1000) return `${exact.format(us)} µs`;
  if (us < 1e6) return `${exact.format(us / 1e3)} ms`;
  return `${exact.format(us / 1e6)} s`;
}

// duration is one given in milliseconds, in the largest unit that fits.
export function duration(ms, digits = 3) {
  for (const [size, unit] of [[864e5, 'd'], [36e5, 'h'], [6e4, 'min'], [1e3, 's']]) {
    if (ms >= size) return `${ms / size >= 100 ? whole.format(ms / size) : Number((ms / size).toPrecision(digits))} ${unit}`;
  }
  return `${whole.format(ms)} ms`;
}

// exactLimits are a time and a size limit without rounding, so that any change of them shows.
export const exactLimits = (ms, size) => `${ms ? `${count(ms)} ms` : 'no time limit'}, ${size ? `${count(size)} bytes` : 'no size limit'}`;

const two = (n) => String(n).padStart(2, '0');

// clock is the time of the day, to the millisecond.
export function clock(ms) {
  const d = new Date(ms);
  return `${two(d.getHours())}:${two(d.getMinutes())}:${two(d.getSeconds())}.${String(d.getMilliseconds()).padStart(3, '0')}`;
}

// isTime tells that a number can be shown as a date. A client may have given any, such as nanoseconds.
export const isTime = (ms) => typeof ms === 'number' && Math.abs(ms) < 253402300800000;

export function dateTime(ms) {
  if (!isTime(ms)) return JSON.stringify(ms);
  const d = new Date(ms);
  return `${d.getFullYear()}-${two(d.getMonth() + 1)}-${two(d.getDate())} ${clock(ms)}`;
}

// moment is a time of today without its date.
export const moment = (ms) => dateTime(ms).replace(dateTime(Date.now()).slice(0, 11), '');

// localTime is a time as a field of the type datetime-local wants it.
export const localTime = (ms) => dateTime(ms).slice(0, 19).replace(' ', 'T');

export const sum = (list, of) => list.reduce((total, item) => total + of(item), 0);

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

// wrongTypes is a sentence for each field that a query, join or pipeline could not use.
export const wrongTypes = (of) => [of.unusable, of.left_unusable, of.right_unusable].flatMap((counts) => Object.entries(counts ?? {}))
  .map(([name, n]) => `The field ${name} has the wrong type in ${plural(n, 'message')}, such as text in place of a number.`);
