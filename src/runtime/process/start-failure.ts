import { Failure } from '../../base/errors.ts';

/**
 * Thrown when the server cannot start or continue. The message is one sentence that tells the
 * operator what to do.
 */
export class StartFailure extends Failure {
  override readonly name = 'StartFailure';
}
