// `index.d.ts` documents the API.

export { bytes } from './codec.js';
export { entity } from './entity_type.js';
export { Rejection } from './rejection.js';
export { response } from './response.js';
