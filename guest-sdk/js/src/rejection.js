// Rejections: domain errors that callers see.

export class Rejection extends Error {
  name = 'Rejection';

  constructor(code, message, { status = 422, details } = {}) {
    super(message);
    Object.assign(this, { code, status, details });
  }
}
