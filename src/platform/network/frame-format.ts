/**
 * Frames on a peer connection: `u32 length, bytes`.
 *
 * A length with `pieceFlag` announces a piece of a second stream. Its pieces, joined, again hold frames in this format. Large frames travel
 * in that stream, so that small frames can pass between their pieces.
 */

export const lengthBytes = 4;

export const pieceFlag = 0x8000_0000;
