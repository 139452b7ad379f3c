// UTF-8. QuickJS has neither TextEncoder nor TextDecoder.

/** Limits the number of arguments in one call. */
const CHUNK_BYTES = 8192;

export function encodeText(text) {
  const binary = unescape(encodeURIComponent(text));
  const encoded = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index++) encoded[index] = binary.charCodeAt(index);
  return encoded;
}

export function decodeText(encoded) {
  let binary = '';
  for (let start = 0; start < encoded.length; start += CHUNK_BYTES) {
    binary += String.fromCharCode.apply(null, encoded.slice(start, start + CHUNK_BYTES));
  }
  return decodeURIComponent(escape(binary));
}
