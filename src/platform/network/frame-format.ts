/**
 * The frame format on a peer connection: `u32 length, bytes`.
 *
 * Large frames are sent in a second stream, multiplexed on the same connection, so that they don't delay small frames. The second stream is
 * split into fragments, each prefixed by its length with `fragmentFlag` set. Concatenating the fragments yields frames in the format
 * above.
 */

export const lengthBytes = 4;

export const fragmentFlag = 0x8000_0000;
