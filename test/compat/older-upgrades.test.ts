/** Tests rolling upgrades from all releases before the latest. Each needs its own build, so they run in the soak. */
import { LATEST_RELEASE } from './released-build.ts';
import { testUpgradesFrom } from './upgrade-cases.ts';

testUpgradesFrom((release) => release !== LATEST_RELEASE);
