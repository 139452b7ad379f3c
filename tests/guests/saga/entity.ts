// The workflow of src/lib.rs in TypeScript.

import { workflow } from 'stead-sdk/workflow';
import * as z from 'zod';

const url = 'https://example.com/';

export default workflow({
  input: z.object({ item: z.string() }),
  steps: [
    {
      name: 'reserve',
      action: ({ id, input }) => ({ to: `stock/${input.item}`, command: 'reserve', body: id }),
      undo: ({ input }) => ({ to: `stock/${input.item}`, command: 'release' }),
      timeLimitMs: 2000,
    },
    { name: 'pause', action: () => ({ waitMs: 1000 }) },
    {
      name: 'charge',
      action: ({ results }) => ({ method: 'PUT', url, body: results.get('reserve') }),
      undo: ({ results }) => ({ method: 'DELETE', url, body: results.get('reserve') }),
      timeLimitMs: 5000,
    },
  ],
  removed: ['approve'],
});
