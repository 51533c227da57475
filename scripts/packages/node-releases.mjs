/** The releases of Node.js that the tests cover. */

/** The oldest release that `engines` in package.json allows. */
export const oldestNodeVersion = '20.19.0';

/** The release in the Debian package. The container image has the same major version. */
export const shippedNodeVersion = '26.15.0';
