// The schema of responses to messages and HTTP requests.

import * as z from 'zod';

export function response(reply = z.unknown(), context = z.unknown()) {
  const rejection = z.object({ status: z.int(), code: z.string(), message: z.string(), details: z.unknown().optional() });
  return z.object({
    from: z.string(),
    command: z.string(),
    context: context.nullish(),
    reply: reply.optional(),
    'reply-base64': z.string().optional(),
    rejection: rejection.optional(),
  });
}
