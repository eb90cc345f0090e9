/** rebalance: replaces tasks on busy nodes, so that the scheduler spreads them. */
export { isReplicated, planMoves } from './plan.ts';
export { queueOf, rebalancer, rebalancing, storeQueue } from './rebalancer.ts';
