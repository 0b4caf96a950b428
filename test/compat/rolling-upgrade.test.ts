/** Tests rolling upgrades from the latest release, which is the only one that this file needs to build. */
import { LATEST_RELEASE } from './released-build.ts';
import { testUpgradesFrom } from './upgrade-cases.ts';

testUpgradesFrom((release) => release === LATEST_RELEASE);
