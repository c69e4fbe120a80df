// The only place that talks to the node. It sends only GET.

// Returns the response, or throws an error whose message is meant for the operator. It has a status if the node has answered.
export async function get(path, timeout = 20_000) {
  // fetch rejects an address with a password, which the address of the page may have.
  const address = new URL(path, location.origin + location.pathname);
  // With this header the node opens no login dialog, which the timeout would close.
  const headers = { 'X-Requested-With': 'console' };
  const response = await fetch(address, { headers, signal: AbortSignal.timeout(timeout) }).catch(() => {
    throw new Error('The node that serves this page does not answer');
  });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({}));
  throw Object.assign(new Error(problem.error ?? `The node returned status ${response.status}`), { status: response.status });
}
