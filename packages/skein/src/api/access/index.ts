/**
 * access: limits a client to its role, and keeps the audit log. `rules.ts` lists the routes of each role, `visible.ts` the fields
 * that `read` sees, and `deployable.ts` the fields that `deploy` sets. Whatever they do not list is refused.
 * `admission.ts` asks the swarm which role a client has.
 */
export { Admitted, confirm, serveGrants } from './admission.ts';
export { Audit, resultOf } from './audit.ts';
export { type Claim, type Role, roleShape } from './roles.ts';
export { keyOf, type Rule, ruleFor } from './rules.ts';
