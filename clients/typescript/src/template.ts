/** ARN templates. A variable cannot change the service, the region or the account. */

const VARIABLE = /\{([\w-]+)\}/g;

/** Replaces the variables in one pass, so a value with braces is never read as a variable. */
export function fill(template: string, value: (name: string) => string): string {
  return template.replace(VARIABLE, (_, name: string) => value(name));
}

export function templateProblem(template: string, names: readonly string[]): string | undefined {
  if (!/^(\*$|arn:([^:{]*:){4})/.test(template)) {
    return "the resource must be `*` or an ARN with variables only after the fifth colon";
  }
  const rest = fill(template, (name) => (names.includes(name) ? "" : "{"));
  return rest.includes("{") ? "the resource has an undeclared variable" : undefined;
}
