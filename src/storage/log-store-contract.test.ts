import { storeContract } from '../../test/support/storage/store-contract.ts';

storeContract('log');

// Segments and checkpoints so small that every test goes through several of each.
storeContract('log in small segments [slow]', { segmentBytesMax: 4_096 });
