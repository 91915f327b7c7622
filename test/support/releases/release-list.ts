/** The earlier releases that tests run, both on real nodes and in the simulator. */

export interface Release {
  readonly commit: string;
  /** The highest compatibility level that the release supports. */
  readonly level: number;
}

/** The only release that serves in one cluster with this one, during a rolling upgrade and its rollback. */
export const lastRelease: Release = { commit: '18a5d8f68', level: 7 };

/** 0.11.0, the last release that could found a cluster without a member, or drop one from the nodes file. */
export const lastReleaseWithSides: Release = { commit: '21cc6ea4c', level: 6 };

/** The last release of levels 4, 5 and 6, and 0.6.0. A cluster is upgraded from these by stopping all its nodes. */
export const olderReleases: readonly Release[] = [
  { commit: '4a021705', level: 4 },
  { commit: 'c19ced35', level: 5 },
  { commit: '3243355c', level: 6 },
  lastReleaseWithSides,
];
