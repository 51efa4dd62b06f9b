// Takes the README's picture: forwarded events, of which one has a failed attempt.
//
//   node picture.mjs MODULES PROGRAM PICTURE

import { go, withPage } from './browser.mjs';
import { Shop, stripeEvent } from './shop.mjs';

const TYPES = [
  'customer.created',
  'payment_method.attached',
  'invoice.finalized',
  'payment_intent.created',
  'payment_intent.succeeded',
  'invoice.paid',
  'customer.updated',
  'refund.created',
  'charge.refunded',
  'invoice.created',
  'charge.succeeded',
  'payout.paid',
];

await Shop.run(shop =>
  withPage(async page => {
    let failures = 0;
    shop.answer = (path, body) => {
      if (path === '/ledger') return [204, ''];
      const fails = body.includes('payment_intent.succeeded') && failures++ === 0;
      return fails ? [503, 'upstream is restarting'] : [200, '{"received":true}'];
    };
    await shop.forward('stripe', [{ name: 'billing', when: "!body.type.startsWith('customer.')" }, { name: 'ledger' }]);
    for (const [index, type] of TYPES.entries()) {
      await shop.sendStripe('stripe', stripeEvent(`evt_${1041 + index}`, type, { customer: 'cus_204', amount: 9380 }));
    }
    await page.setViewportSize({ width: 1440, height: 1060 });
    await page.goto(await shop.ui());
    await go(page, 'Events');
    await page.getByRole('row', { name: /2 attempts/ }).click();
    await page.getByRole('article').getByText('upstream is restarting').waitFor();
    await page.mouse.move(0, 0);
    await page.screenshot({ path: process.argv[4] });
  }),
);
