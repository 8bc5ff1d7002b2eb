// The scenarios, by number.

import { spockScenarios } from '../spock/scenarios.ts';
import type { Scenario } from '../stage.ts';
import { oneReplaced, oneReplacedOlder } from './02-one-replaced.ts';
import { totalLoss } from './03-total-loss.ts';
import { majorityReturns } from './07-majority-returns.ts';
import { beforeTheIncident } from './08-before-the-incident.ts';
import { guideOrder, guideOrderOlder } from './09-guide-order.ts';
import { undo } from './10-undo.ts';
import { databasesSurvive, databasesWithoutWindow, lateWorker } from './11-databases.ts';
import { killedReattachment } from './12-killed-reattachment.ts';
import { staleSurvivor } from './14-stale-survivor.ts';
import { twoOperatorsInTurn, twoOperatorsTogether } from './15-two-operators.ts';
import { secondDisaster } from './16-second-disaster.ts';
import { powerCuts } from './18-power-cuts.ts';
import { freshest } from './19-freshest.ts';
import { packedTools } from './22-packed-tools.ts';
import { reported } from './24-reported.ts';
import { sevenServers } from './27-seven-servers.ts';
import { damagedSurvivor } from './28-damaged-survivor.ts';
import { encryptedBackup } from './29-encrypted-backup.ts';
import { ordinarySite } from './30-ordinary-site.ts';
import { staleBackup } from './31-stale-backup.ts';
import { manyDatabases } from './32-many-databases.ts';
import { faultyMachine } from './33-faulty-machine.ts';
import { snapshotInterval } from './34-snapshot-interval.ts';
import { everyStep } from './35-every-step.ts';
import { slowEtcd } from './36-slow-etcd.ts';
import { deadNameServer } from './37-dead-name-server.ts';
import { losses } from './losses.ts';

const all: readonly Scenario[] = [
  ...losses,
  ...spockScenarios,
  oneReplaced,
  oneReplacedOlder,
  totalLoss,
  majorityReturns,
  beforeTheIncident,
  guideOrder,
  guideOrderOlder,
  undo,
  databasesSurvive,
  databasesWithoutWindow,
  lateWorker,
  killedReattachment,
  staleSurvivor,
  twoOperatorsInTurn,
  twoOperatorsTogether,
  secondDisaster,
  powerCuts,
  freshest,
  packedTools,
  ...reported,
  sevenServers,
  damagedSurvivor,
  encryptedBackup,
  ordinarySite,
  staleBackup,
  manyDatabases,
  faultyMachine,
  snapshotInterval,
  ...everyStep,
  slowEtcd,
  deadNameServer,
];

export const scenarios: readonly Scenario[] = [...all].sort(
  (a, b) => Number.parseInt(a.name, 10) - Number.parseInt(b.name, 10),
);
