/** rebalance: replaces tasks on busy nodes, so that the scheduler spreads them. Each replacement is an update like any other. */
export { isReplicated, planMoves } from './plan.ts';
export { queueOf, Rebalancer, rebalancingMessage, storeQueue } from './rebalancer.ts';
