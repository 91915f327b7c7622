/**
 * Frames on a peer connection: `u32 length, bytes`.
 *
 * Large frames travel in a second, multiplexed stream, so that they don't delay small frames. That stream is cut into pieces, each
 * preceded by its length with `pieceFlag` set. Concatenated, the pieces again contain frames in the format above.
 */

export const lengthBytes = 4;

export const pieceFlag = 0x8000_0000;
