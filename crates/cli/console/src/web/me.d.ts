/** The answer of `GET /api/me`, without the fields that every answer has. */
export interface Me {
  name: string;
  kind: 'kubeconfig' | 'hosted' | 'dev' | 'gateway';
  /** The gateway whose own page this is. */
  gateway: string | null;
  /** Says that events and counts aren't those of all gateways. */
  scope: string | null;
  cluster: string | null;
  namespaces: string[];
  commandPrefix: string;
  kubectlPrefix: string;
  /** This and the next two come with `?namespace=`. */
  level?: 'events' | 'payloads' | 'resend' | null;
  gateways?: { name: string; noun: 'gateway' | 'journal'; problem: string | null }[];
  /** Why the caller lacks a view, by its name. */
  unavailable?: Record<string, string>;
}
