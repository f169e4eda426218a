import { Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ScheduleModule } from '@nestjs/schedule';
import type { Lease } from 'pawl';
import { PawlModule } from 'pawl/nest';

const sendReport = async (lease: Lease) => console.log('report', lease.token, Date.now());

// sample: class NightlyReports

@Module({ imports: [ScheduleModule.forRoot(), PawlModule.forRoot()], providers: [NightlyReports] })
class AppModule {}

NestFactory.createApplicationContext(AppModule).then((app) => app.enableShutdownHooks());
