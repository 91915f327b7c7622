/** Exits with one line if this Node is too old. Entry points import it before anything that an old Node could not load. */

export const nodeMajorMin = 26;

if (Number.parseInt(process.versions.node, 10) < nodeMajorMin) {
  console.error(
    `mini-dynamo needs Node ${nodeMajorMin} or newer; this is Node ${process.versions.node} (${process.execPath}).`,
  );
  process.exit(1);
}
