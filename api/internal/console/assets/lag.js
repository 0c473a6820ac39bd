// The lag of groups over time. The server keeps no history, so this tab records its own samples.

import { h, text, Table, updating } from './dom.js';
import { get } from './api.js';
import { link, stateBadge } from './parts.js';
import { Sparkline } from './chart.js';
import { count } from './format.js';

const courseMs = 15 * 6e4;
const coursesMax = 500;
const courses = new Map(); // by group, the one seen longest ago first

// noteLag adds a look at a group, and returns its course: pairs of time and lag.
export function noteLag({ group, lag }) {
  const now = Date.now();
  const course = (courses.get(group) ?? []).filter(([at]) => at > now - courseMs && at < now - 500);
  course.push([now, lag]);
  courses.delete(group);
  courses.set(group, course);
  if (courses.size > coursesMax) courses.delete(courses.keys().next().value);
  return course;
}

// worstGroups lists groups by their lag in all partitions of their topics.
export const worstGroups = (query, signal) => get('/broker/groups', { query: { ...query, sort: '-lag', whole_topics: 1 }, signal });

export const groupStates = { stable: 'good', rebalancing: 'warn' };

export const columns = {
  group: { name: 'Group', node: (g) => link('groups', g.group) },
  state: { name: 'State', node: () => stateBadge(groupStates) },
  members: { name: 'Members', num: true, text: (g) => count(g.members) },
  lag: { name: 'Lag', num: true, text: (g) => count(g.lag) },
  lost: { name: 'Lost', num: true, text: (g) => count(g.lost) },
  lagAndCourse: { name: 'Lag', num: true, node: lagAndCourse },
};

export const groupTable = (caption, empty) => new Table(caption, [columns.group, columns.state, columns.members, columns.lag], (g) => g.group, empty);

function lagAndCourse() {
  const value = h('span'), spark = new Sparkline();
  return updating(h('span', { class: 'lag' }, spark.node, value), (g) => {
    text(value, count(g.lag));
    spark.draw(noteLag(g).map(([, lag]) => lag));
  });
}
