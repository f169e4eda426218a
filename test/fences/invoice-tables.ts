const IDS = {
  postgres: 'serial PRIMARY KEY',
  mysql: 'INT AUTO_INCREMENT PRIMARY KEY',
  sqlite: 'INTEGER PRIMARY KEY',
};

export function invoiceColumns(dialect: string): string {
  return `id ${IDS[dialect]}, number VARCHAR(9) UNIQUE, total INT DEFAULT 0, customer INT, note VARCHAR(9)`;
}

/** The statements that create the invoices 1 and 2 of customer 1, and customer 2 without one. */
export function invoiceTables(dialect: string): string[] {
  return [
    'CREATE TABLE customer (id INT PRIMARY KEY)',
    'INSERT INTO customer VALUES (1), (2)',
    `CREATE TABLE invoice (${invoiceColumns(dialect)}, FOREIGN KEY (customer) REFERENCES customer (id) ON DELETE CASCADE)`,
    "INSERT INTO invoice (number, customer) VALUES ('A', 1), ('B', 1)",
  ];
}
