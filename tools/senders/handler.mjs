// A webhook handler that knows nothing of Ayder. Each vendor's own library checks its deliveries, with its defaults.
// The arguments are the port and the secret. It prints "accepted ID" or "refused PATH" for each request.

import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { createNodeMiddleware, Webhooks } from '@octokit/webhooks';
import { HTTPReceiver } from '@slack/bolt';
import Stripe from 'stripe';

const [port, secret] = process.argv.slice(2);
const accept = (id) => console.log(`accepted ${id}`);

const github = new Webhooks({ secret });
github.on('issues.opened', ({ id }) => accept(id));

const slack = new HTTPReceiver({ signingSecret: secret, endpoints: '/Slack' });
slack.init({
  async processEvent({ body, ack }) {
    accept(body.event_id);
    await ack();
  },
});

async function stripe(request, response) {
  try {
    accept(Stripe.webhooks.constructEvent(await buffer(request), request.headers['stripe-signature'], secret).id);
  } catch (error) {
    console.error(error.message);
    response.statusCode = 400;
  }
  response.end();
}

const handlers = {
  '/GitHub': createNodeMiddleware(github, { path: '/GitHub' }),
  '/Slack': slack.requestListener,
  '/Stripe': stripe,
};

createServer((request, response) => {
  response.on('finish', () => response.statusCode >= 400 && console.log(`refused ${request.url}`));
  handlers[request.url](request, response);
}).listen(port, '127.0.0.1', () => console.log('listening'));
