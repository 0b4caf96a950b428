/** Classifies network interfaces using information from the kernel, or by name if that is unavailable. */
import { existsSync, readdirSync } from 'node:fs';
import { readKernelFile } from '../io/platform/kernel-files.ts';

/**
 * `card` means a physical interface. A `virtual` interface connects only to this host's containers or virtual machines,
 * if anything.
 */
export type InterfaceKind = 'card' | 'tunnel' | 'virtual';

const VIRTUAL_NAMES =
  /^(?:docker|br-[0-9a-f]{12}$|virbr|veth|vnet|cni|flannel|cali|cilium|lxc|lxd|incusbr|podman|nerdctl|weave|kube-|vxlan\.|nodelocaldns|dummy|ifb|vmnet|vboxnet|bridge\d|awdl|llw|vEthernet|VirtualBox|VMware)/;
const TUNNEL_NAMES =
  /^(?:tun|tap|wg|utun|ppp|tailscale|zt|nordlynx|proton|ipsec|gre|erspan|sit|ip6|ip_vti|gif|stf|Tailscale|WireGuard|OpenVPN|ZeroTier|NordLynx|Teredo)/;
/** The ARPHRD_… types of tunnels, such as PPP, none, IP-in-IP, IPv6-in-IP and GRE. */
const TUNNEL_TYPES: ReadonlySet<number> = new Set([512, 768, 769, 776, 778, 823, 65_534]);
const SYSFS = '/sys/class/net';

/** Classifies an interface by name alone, for systems without `/sys`. */
export function kindOfName(name: string): InterfaceKind {
  if (VIRTUAL_NAMES.test(name)) return 'virtual';
  return TUNNEL_NAMES.test(name) ? 'tunnel' : 'card';
}

/**
 * Returns the kind of every interface on this machine, including those without an address. The result is empty if the
 * kernel does not list them.
 */
export function interfaceKinds(sysfs: string = SYSFS): Readonly<Record<string, InterfaceKind>> {
  const names = listDirectory(sysfs).filter((name) => name !== 'lo' && existsSync(`${sysfs}/${name}/type`));
  return Object.fromEntries(names.map((name) => [name, kindOf(sysfs, name)]));
}

function kindOf(sysfs: string, name: string): InterfaceKind {
  const interfacePath = `${sysfs}/${name}`;
  // The interface is backed by hardware.
  if (existsSync(`${interfacePath}/device`)) return 'card';
  if (existsSync(`${interfacePath}/bridge`)) {
    const ports = listDirectory(`${interfacePath}/brif`);
    return ports.some((port) => kindOfPort(sysfs, port) === 'card') ? 'card' : 'virtual';
  }
  const isTunnel =
    existsSync(`${interfacePath}/tun_flags`) ||
    readKernelFile(`${interfacePath}/uevent`).includes('DEVTYPE=wireguard') ||
    TUNNEL_TYPES.has(Number(readKernelFile(`${interfacePath}/type`)));
  return isTunnel ? 'tunnel' : kindOfName(name);
}

/**
 * Classifies a bridge port. A bridge connects to an external network if one of its ports is a physical interface, a
 * bond or a VLAN.
 */
function kindOfPort(sysfs: string, port: string): InterfaceKind {
  const isBondOrVlan = /DEVTYPE=(?:bond|vlan)/.test(readKernelFile(`${sysfs}/${port}/uevent`));
  return isBondOrVlan || existsSync(`${sysfs}/${port}/device`) ? 'card' : 'virtual';
}

function listDirectory(directory: string): readonly string[] {
  try {
    return readdirSync(directory);
  } catch {
    // This is not Linux, or a container hides the directory.
    return [];
  }
}
