/**
 * Encodes coordinates as scores of a sorted set, as Redis does: 26 bits of latitude interleaved with 26 bits of longitude (Morton 1966).
 * Nearby points mostly have nearby scores.
 */

export interface GeoPoint {
  readonly longitude: number;
  readonly latitude: number;
}

/** The maximum latitude of the Web Mercator projection, in degrees. */
export const latitudeMax = 85.05112878;
export const longitudeMax = 180;
const earthRadiusMeters = 6_372_797.560856;
const gridSize = 2 ** 26;
const alphabet = '0123456789bcdefghjkmnpqrstuvwxyz';

export function encodeScore({ longitude, latitude }: GeoPoint, latitudeRange = latitudeMax): number {
  const [x, y] = [
    Math.floor(((longitude + longitudeMax) / (2 * longitudeMax)) * gridSize),
    Math.floor(((latitude + latitudeRange) / (2 * latitudeRange)) * gridSize),
  ];
  let score = 0;
  for (let bit = gridSize / 2; bit >= 1; bit /= 2) score = 4 * score + 2 * ((x / bit) & 1) + ((y / bit) & 1);
  return score;
}

/** The centre of the grid cell that a score encodes. */
export function decodeScore(score: number): GeoPoint {
  let [x, y] = [0, 0];
  for (let index = 0, unit = 1, rest = score; index < 26; index++, unit *= 2, rest = Math.floor(rest / 4)) {
    x += unit * (Math.floor(rest / 2) % 2);
    y += unit * (rest % 2);
  }
  const cellCenter = (cell: number, max: number): number => {
    const [from, to] = [cell, cell + 1].map((edge) => -max + (edge / gridSize) * (2 * max));
    return ((from ?? 0) + (to ?? 0)) / 2;
  };
  return { longitude: cellCenter(x, longitudeMax), latitude: cellCenter(y, latitudeMax) };
}

/** Converts a score to a standard geohash (https://geohash.org). Unlike scores, standard geohashes cover latitudes up to ±90 degrees. */
export function toGeohash(score: number): string {
  let rest = Math.floor(encodeScore(decodeScore(score), 90) / 4);
  let text = '0';
  for (let index = 0; index < 10; index++, rest = Math.floor(rest / 32))
    text = `${alphabet[rest % 32]}${text}`;
  return text;
}

/** The great-circle distance in metres (haversine formula). */
export function distanceBetween(start: GeoPoint, end: GeoPoint): number {
  const radians = (degrees: number): number => degrees * (Math.PI / 180);
  const [from, to] = [radians(start.latitude), radians(end.latitude)];
  const u = Math.sin((to - from) / 2);
  const v = Math.sin((radians(end.longitude) - radians(start.longitude)) / 2);
  return 2 * earthRadiusMeters * Math.asin(Math.sqrt(u * u + Math.cos(from) * Math.cos(to) * v * v));
}
