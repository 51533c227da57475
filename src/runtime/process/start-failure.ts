import { Failure } from '../../base/errors.ts';

/** The server cannot start or continue. The message is one sentence that says what the operator can do. */
export class StartFailure extends Failure {
  override readonly name = 'StartFailure';
}
